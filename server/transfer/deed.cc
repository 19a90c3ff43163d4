#include "server/transfer/deed.h"

#include "server/commands/command.h"
#include "server/resp/number.h"

namespace cairn::server::transfer {
namespace {
std::optional<uint64_t> database_named(std::string_view word) {
  int64_t number = -1;
  return parse_integer(word, number) && number >= 0 ? std::optional<uint64_t>(number) : std::nullopt;
}
}  // namespace

Deed deed_of(const Command& command) {
  using enum Deed::Kind;
  const std::vector<std::string_view> argv(command.words.begin(), command.words.end());
  if (equals_ignoring_case(argv[0], "REPLCONF")) return {kNothing};
  const Invocation found = look_up(argv);
  if (!found.known() || !found.has_arity()) return {};
  const CommandSpec& spec = *found.spec;
  const auto between = [&](Deed::Kind kind, std::optional<uint64_t> from, std::string_view to) {
    return from && database_named(to) ? Deed{kind, &spec, *from, database_named(to)} : Deed();
  };
  if (spec.name == "PING" || spec.place == CommandPlace::kHome) return {kNothing};
  if (spec.name == "SCRIPT") return {found.subcommand->name == "LOAD" ? kCode : kNothing, &spec};
  if (spec.name == "FUNCTION") return {(found.flags() & kWrite) != 0 ? kCode : kUnknown, &spec};
  if (spec.name == "FLUSHALL") return {kFlushAll};
  if (spec.name == "FLUSHDB") return {kFlush, &spec, command.database};
  if (spec.name == "SWAPDB") return between(kSwap, database_named(argv[1]), argv[2]);
  if (spec.name == "MOVE") return between(kMove, command.database, argv[2]);
  for (size_t at = 3; spec.name == "COPY" && at + 1 < argv.size(); ++at) {
    if (equals_ignoring_case(argv[at], "DB")) return between(kCopy, command.database, argv[at + 1]);
  }
  if ((spec.name == "MSET" && argv.size() % 2 == 1) || spec.name == "DEL" || spec.name == "UNLINK")
    return {kSplit, &spec, command.database};
  const bool has_keys =
      spec.place == CommandPlace::kRange || spec.place == CommandPlace::kScatter || spec.place == CommandPlace::kScript;
  return {has_keys ? kApply : kUnknown, &spec, command.database};
}

}  // namespace cairn::server::transfer
