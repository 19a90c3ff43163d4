#include "server/commands/json/path_command.h"

#include <fmt/format.h>

#include "server/commands/json/printer.h"
#include "server/commands/json/text_parser.h"
#include "server/commands/options.h"
#include "server/resp/number.h"

namespace cairn::server::json {
namespace {
constexpr size_t kTextBytesOfWorkUnit = 16, kPathBytesOfWorkUnit = 2;

Result<void> answer_for_first_match(Call& call, const PathCommand& command, Document& document, const Matches& matches,
                                    const std::function<Result<void>(Target&)>& answer) {
  if (matches.empty()) {
    if (command.missing_path == PathCommand::Missing::kError) return no_such_path_error(command.path);
    call.reply.null();
    return {};
  }
  const Match& first = matches[0];
  if (command.fits != nullptr && !command.fits(first.value)) {
    return refusal(fmt::format("WRONGTYPE wrong type of path value - expected {} but found {}", command.wanted,
                               first.value.type_name()));
  }
  std::vector<Edit> none;
  Target target{document, first.value, first.place, none, true};
  CAIRN_TRY_VOID(answer(target));
  return document.status();
}
}  // namespace

Error no_such_path_error(std::string_view path, std::string_view alternative) {
  return refusal(fmt::format("ERR Path {} does not exist{}", quote_for_error(path), alternative));
}

Result<Path> parse_json_path_argument(Call& call, std::string_view text) {
  if (text.size() <= kPathBytesMax && !call.spend(text.size() / kPathBytesOfWorkUnit)) return Error{};
  return Path::parse(text);
}

Result<Parsed> parse_json_value_argument(Call& call, std::string_view text) {
  if (!call.spend(text.size() / kTextBytesOfWorkUnit)) return Error{};
  return parse_json_text(text);
}

Result<int64_t> integer_argument(std::string_view text) {
  int64_t number = 0;
  if (!parse_integer(text, number)) return refusal(std::string(kNotAnInteger));
  return number;
}

Result<std::string_view> trailing_path_or_root(const Call& call, size_t at) {
  if (call.argv.size() > at + 1) return refusal("ERR unknown argument " + quote_for_error(call.argv[at + 1]));
  return call.argv.size() > at ? call.argv[at] : ".";
}

Result<void> check_depth(const Place& place, size_t depth) {
  if (place.size() - 1 + depth > kDepthMax) return refusal(std::string(kTooDeep));
  return {};
}

Result<void> run_command_on_path_matches(Call& call, const PathCommand& command,
                                         const std::function<Result<void>(Target&)>& answer) {
  CAIRN_TRY(const Path path, parse_json_path_argument(call, command.path));
  Document document(call, call.argv[1]);
  CAIRN_TRY_VOID(document.status());
  const bool writes = !command.event.empty(), legacy = path.legacy && !command.always_array;
  if (!document.exists()) {
    if (writes || (!legacy && command.missing_key == PathCommand::Missing::kError))
      return refusal(std::string(kNoSuchDocument));
    call.reply.null();
    return {};
  }
  CAIRN_TRY(const Matches matches, document.find_path_matches(path.steps, legacy && !writes ? 1 : SIZE_MAX));
  if (legacy && !writes) return answer_for_first_match(call, command, document, matches, answer);
  if (!legacy) call.reply.array(matches.size());
  const size_t start = call.reply.size();
  std::vector<Edit> edits;
  for (const Match& match : matches) {
    if (!call.reply.has_room(0)) return refusal(std::string(kReplyTooLong));
    if (command.fits != nullptr && !command.fits(match.value)) {
      if (!legacy) call.reply.null();
      continue;
    }
    if (legacy) call.reply.rollback(start);
    Target target{document, match.value, match.place, edits, legacy};
    CAIRN_TRY_VOID(answer(target));
  }
  if (legacy && call.reply.size() == start) {
    const bool vowel = command.wanted.starts_with('a');
    return no_such_path_error(command.path, fmt::format(" or not {} {}", vowel ? "an" : "a", command.wanted));
  }
  return document.apply_and_store_edits(std::move(edits), command.event);
}

void answer_double(Call& call, const Value& number) {
  std::string text;
  print_number(number, text);
  if (text.ends_with(".0")) text.resize(text.size() - 2);
  call.reply.proto() == 3 ? call.reply.raw("," + text + "\r\n") : call.reply.bulk(text);
}

}  // namespace cairn::server::json
