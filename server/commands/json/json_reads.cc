// The JSON commands that read values of any type: GET, MGET, TYPE, RESP and DEBUG.
#include <algorithm>
#include <set>

#include "server/commands/info/command_info.h"
#include "server/commands/json/json_commands.h"
#include "server/commands/json/path_command.h"
#include "server/commands/json/printer.h"
#include "server/commands/options.h"

namespace cairn::server::json {
namespace {

struct NamedPath {
  std::string_view text;
  Path path;
};

// Prints the first match, or an array of all. False: there is no first one.
bool print_matches(Document& document, const Path& path, bool only_first, Printer& printer) {
  bool found = false;
  const auto print = [&](const Value& value, const Place& /*place*/) {
    if (!only_first) printer.begin_item();
    printer.print(value);
    found = true;
    return !only_first;
  };
  if (!only_first) printer.begin_container(Kind::kArray);
  visit_matches(document, document.root(), path.steps, std::ref(print));
  if (!only_first) printer.end_container(Kind::kArray);
  return found || !only_first;
}

// Returns each path once. `has_several_paths` tells whether the command has more than one, even if they are equal.
Result<std::vector<NamedPath>> parse_get_arguments(Call& call, Layout& layout, bool& has_several_paths) {
  constexpr OptionSpec kOptions[] = {{"INDENT", 1}, {"NEWLINE", 1}, {"SPACE", 1}, {"NOESCAPE"}, {"FORMAT", 1}};
  std::vector<NamedPath> paths;
  std::set<std::string_view> seen;
  OptionReader options(call.argv.subspan(2), kOptions);
  while (!options.rest().empty()) {
    if (options.find_option_spec(options.rest()[0]) == nullptr) {
      const std::string_view text = options.consume_arguments(1)[0];
      CAIRN_TRY(Path path, parse_json_path_argument(call, text));
      has_several_paths = !paths.empty();
      if (call.argv.size() == 3 || seen.insert(text).second) paths.push_back({text, std::move(path)});
      continue;
    }
    if (!options.next()) return refusal("ERR " + options.error());
    if (options.is("INDENT")) layout.indent = options.value();
    if (options.is("NEWLINE")) layout.newline = options.value();
    if (options.is("SPACE")) layout.space = options.value();
    if (options.is("FORMAT")) return refusal("ERR Cairn does not support FORMAT; JSON.GET always answers text");
  }
  if (paths.empty()) paths.push_back({".", {{}, true}});
  return paths;
}

void reply_json_as_resp(Call& call, Document& document, const Value& value) {
  std::string joined;
  switch (value.kind) {
    case Kind::kNull: return call.reply.null();
    case Kind::kFalse: return call.reply.status("false");
    case Kind::kTrue: return call.reply.status("true");
    case Kind::kInteger: return call.reply.integer(static_cast<int64_t>(value.bits));
    case Kind::kUnsigned:
    case Kind::kDouble: return answer_double(call, value);
    case Kind::kString: return call.reply.bulk(document.read_whole_string(value, joined));
    case Kind::kArray:
    case Kind::kObject: break;
  }
  const bool named = value.kind == Kind::kObject;
  call.reply.array(1 + value.count * (named ? 2 : 1));
  call.reply.status(named ? "{" : "[");
  for (Items items(document, value); items.next();) {
    if (named && document.spend_on_bytes(items.name.size())) call.reply.bulk(items.name);
    reply_json_as_resp(call, document, items.value);
    if (!call.reply.has_room(0)) document.fail(kReplyTooLong);
  }
}

// Returns the bytes of the pieces in which the content of a value lies.
uint64_t bytes_in_pieces(Document& document, const Value& value) {
  if (value.kind == Kind::kString) return value.split ? value.count : 0;
  uint64_t bytes = 0;
  for (Decoder runs(value.split ? value.content : ""); !runs.at_end() && !document.stopped();)
    bytes += document.charge_and_read_piece(read_run(runs).piece).value_or("").size();
  for (Items items(document, value); items.next();) bytes += bytes_in_pieces(document, items.value);
  return bytes;
}

}  // namespace

Result<void> run_get(Call& call) {
  Layout layout;
  bool several = false;
  CAIRN_TRY(const std::vector<NamedPath> paths, parse_get_arguments(call, layout, several));
  Document document(call, call.argv[1]);
  CAIRN_TRY_VOID(document.status());
  if (!document.exists()) {
    call.reply.null();
    return {};
  }
  const bool legacy = std::ranges::all_of(paths, [](const NamedPath& named) { return named.path.legacy; });
  std::string text;
  text.reserve(2 * document.root().encoded.size());
  Printer printer(document, text, layout);
  if (several) printer.begin_container(Kind::kObject);
  for (const NamedPath& named : paths) {
    if (several) printer.begin_member(named.text);
    if (!print_matches(document, named.path, legacy, printer) && document.complete())
      return no_such_path_error(named.text);
  }
  if (several) printer.end_container(Kind::kObject);
  CAIRN_TRY_VOID(document.status());
  call.reply_bulk(text);
  return {};
}

Result<void> run_mget(Call& call) {
  CAIRN_TRY(const Path path, parse_json_path_argument(call, call.argv.back()));
  const Argv keys = call.argv.subspan(1, call.argv.size() - 2);
  call.reply.array(keys.size());
  for (const std::string_view key : keys) {
    // The loop continues when rows are missing, so that those of all keys are fetched together.
    Document document(call, key);
    std::string text;
    Printer printer(document, text);
    const bool readable = document.exists() && document.error().empty();
    const bool found = readable && print_matches(document, path, path.legacy, printer);
    if (const Result<void> read = document.status(); !read && call.ok() && !document.wrong_type()) return read;
    found ? void(call.reply_bulk(text)) : call.reply.null();
  }
  return {};
}

Result<void> run_type(Call& call) {
  CAIRN_TRY(const std::string_view path, trailing_path_or_root(call, 2));
  if (call.reply.proto() == 3) call.reply.array(1);
  const PathCommand command{
      .path = path, .missing_path = PathCommand::Missing::kNil, .missing_key = PathCommand::Missing::kNil};
  return run_command_on_path_matches(call, command, [&](Target& target) -> Result<void> {
    call.reply.bulk(target.value.type_name());
    return {};
  });
}

Result<void> run_resp(Call& call) {
  CAIRN_TRY(const std::string_view path, trailing_path_or_root(call, 2));
  return run_command_on_path_matches(call, {.path = path, .missing_key = PathCommand::Missing::kNil},
                                     [&](Target& target) -> Result<void> {
                                       reply_json_as_resp(call, target.document, target.value);
                                       return {};
                                     });
}

Result<void> run_debug(Call& call) {
  if (call.is(1, "HELP")) {
    answer_help(*find_command("JSON.DEBUG"), call.reply);
    return {};
  }
  CAIRN_TRY(const std::string_view text, trailing_path_or_root(call, 3));
  CAIRN_TRY(const Path path, parse_json_path_argument(call, text));
  Document document(call, call.argv[2]);
  CAIRN_TRY_VOID(document.status());
  CAIRN_TRY(const Matches matches,
            document.exists() ? document.find_path_matches(path.steps, path.legacy ? 1 : SIZE_MAX) : Result<Matches>());
  if (path.legacy && matches.empty() && document.exists()) return no_such_path_error(text);
  if (path.legacy && matches.empty()) call.count(0);
  if (!path.legacy) call.reply.array(matches.size());
  for (const Match& match : matches) call.count(match.value.encoded.size() + bytes_in_pieces(document, match.value));
  return document.status();
}

}  // namespace cairn::server::json
