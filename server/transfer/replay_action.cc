#include "server/transfer/replay_action.h"

#include <algorithm>
#include <array>

#include "base/ascii.h"
#include "server/commands/command.h"
#include "server/commands/dump/module_parts.h"
#include "server/resp/number.h"
#include "server/transfer/left_out.h"

namespace cairn::server::transfer {
namespace {
std::optional<uint64_t> parse_source_database_number(std::string_view word) {
  int64_t number = -1;
  return parse_integer(word, number) && number >= 0 ? std::optional<uint64_t>(number) : std::nullopt;
}

bool deletes_indexed_keys(const CommandSpec& spec, Argv argv) {
  return spec.name == "FT.DROP" ? argv.size() == 2 : spec.name == "FT.DROPINDEX" && argv.size() > 2;
}
}  // namespace

ReplayAction replay_action_of(const Command& command) {
  using enum ReplayAction::Kind;
  const std::vector<std::string_view> argv(command.words.begin(), command.words.end());
  if (equals_ignoring_case(argv[0], "REPLCONF")) return {kNothing};
  const Invocation found = look_up(argv);
  if (!found.known() || !found.has_arity()) return {};
  const CommandSpec& spec = *found.spec;
  const auto between = [&](ReplayAction::Kind kind, std::optional<uint64_t> from, std::string_view to) {
    return from && parse_source_database_number(to) ? ReplayAction{kind, &spec, *from, parse_source_database_number(to)}
                                                    : ReplayAction();
  };
  const auto has = [&](CommandFlag flag) { return (found.flags() & flag) != 0; };
  // The filters of RedisBloom cannot move, and a filter that is made of later commands alone would forget items.
  if ((spec.categories & kAclBloom) != 0) return {};
  if (has(kOfIndexes) && has(kWrite))
    return deletes_indexed_keys(spec, argv) ? ReplayAction() : ReplayAction{kIndex, &spec, command.database};
  if (spec.session == SessionCommand::kPing || spec.place == CommandPlace::kHome) return {kNothing};
  if (has(kChangesCode)) return {kCode, &spec};
  if (found.subcommand != nullptr && (found.subcommand->categories & kAclScripting) != 0) return {kNothing, &spec};
  if (spec.form == CommandForm::kAllKeyspaces) return {kFlushAll};
  if (flushes_selected(spec)) return {kFlush, &spec, command.database};
  if (spec.session == SessionCommand::kSwapdb) return between(kSwap, parse_source_database_number(argv[1]), argv[2]);
  if (has(kMovesToDatabase)) return between(kMove, command.database, argv[2]);
  for (size_t at = 3; has(kCopiesToDatabase) && at + 1 < argv.size(); ++at) {
    if (equals_ignoring_case(argv[at], "DB")) return between(kCopy, command.database, argv[at + 1]);
  }
  if (has(kActsPerKey) && (argv.size() - 1) % static_cast<size_t>(spec.step) == 0)
    return {kSplit, &spec, command.database};
  const bool has_keys =
      spec.place == CommandPlace::kRange || spec.place == CommandPlace::kScatter || spec.place == CommandPlace::kScript;
  return {has_keys ? kApply : kUnknown, &spec, command.database};
}

bool changes_libraries(const Command& command, const ReplayAction& replay_action) {
  return replay_action.kind == ReplayAction::Kind::kCode && equals_ignoring_case(command.words[0], "FUNCTION");
}

std::string unsupported_type_of_command(std::string_view command) {
  constexpr auto kModules = std::to_array<std::pair<std::string_view, std::string_view>>({{"json.", "ReJSON-RL"},
                                                                                          {"bf.", "MBbloom--"},
                                                                                          {"cf.", "MBbloomCF"},
                                                                                          {"cms.", "CMSk-TYPE"},
                                                                                          {"topk.", "TopK-TYPE"},
                                                                                          {"tdigest.", "TDIS-TYPE"},
                                                                                          {"ft.sug", "trietype0"},
                                                                                          {"vadd", "vectorset"},
                                                                                          {"vrem", "vectorset"},
                                                                                          {"vsetattr", "vectorset"}});
  constexpr auto kOfArrays =
      std::to_array<std::string_view>({"arset", "armset", "arinsert", "arring", "ardel", "ardelrange", "arseek"});
  for (const auto& [prefix, type] : kModules) {
    if (command.starts_with(prefix)) return std::string(rdb::kModuleData).append(type);
  }
  return std::ranges::count(kOfArrays, command) != 0 ? std::string(kRedisArray) : "";
}

bool can_omit_by_name(const std::vector<std::string>& words) {
  constexpr auto kWithoutKeys = std::to_array<std::string_view>(
      {"ft.synupdate", "ft.synadd", "ft.synforceupdate", "ft.dictadd", "ft.dictdel", "ft.config"});
  const std::string name = ascii_lower(words[0]);
  return std::ranges::count(kWithoutKeys, name) != 0 ||
         (words.size() > 1 && !unsupported_type_of_command(name).empty());
}

}  // namespace cairn::server::transfer
