#include "server/commands/keys.h"

#include <algorithm>

#include "server/resp/number.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
// Calls `fn(stores, name)` for each option that a name follows. The name may look like an option.
template <class Fn>
void for_each_store_or_pattern(MovableKeys movable, Argv argv, Fn fn) {
  for (auto at = static_cast<size_t>(movable.at); at + 1 < argv.size(); ++at) {
    const auto is = [&](std::string_view word) { return equals_ignoring_case(argv[at], word); };
    const bool stores = is("STORE") || is("STOREDIST");
    if (stores || is("BY") || is("GET")) fn(stores, argv.subspan(++at, 1));
  }
}
}  // namespace

std::vector<std::string_view> sort_pattern_prefixes(const CommandSpec& spec, Argv argv) {
  std::vector<std::string_view> heads;
  if (!reads_by_pattern(spec)) return heads;
  for_each_store_or_pattern(spec.movable_keys, argv, [&](bool stores, Argv name) {
    if (!stores && name[0].contains('*')) heads.push_back(name[0].substr(0, name[0].find('*')));
  });
  return heads;
}

bool has_sort_key_patterns(const CommandSpec& spec, Argv argv) {
  if (!is_exec(spec) || argv.size() < 2) return !sort_pattern_prefixes(spec, argv).empty();
  std::vector<std::string_view> words;
  return std::ranges::any_of(argv.subspan(2), [&](std::string_view command) {
    const CommandSpec* queued = find_command(Decoder(command).bytes());
    return queued != nullptr && reads_by_pattern(*queued) && read_words(command, words) &&
           has_sort_key_patterns(*queued, words);
  });
}

bool sort_patterns_stay_in_slot(const CommandSpec& spec, Argv argv, KeyPlace place) {
  bool stay = true;
  for_each_store_or_pattern(spec.movable_keys, argv, [&](bool stores, Argv name) {
    const size_t star = name[0].find('*'), open = name[0].find('{'), close = name[0].find('}', open);
    if (!stores && star != std::string_view::npos)
      stay &=
          !is_ordered(place.keyspace) && close < star && close > open + 1 && sharding::key_slot(name[0]) == place.slot;
  });
  return stay;
}

bool follows_rules(const CommandSpec& spec, Argv argv) {
  if (is_exec(spec) && argv.size() > 2) {
    std::vector<std::string_view> words;
    return std::ranges::any_of(argv.subspan(2), [&](std::string_view command) {
      const CommandSpec* queued = find_command(Decoder(command).bytes());
      return queued != nullptr && (queued->flags & (kFollowsRules | kFollowsRulesIfLatest)) != 0 &&
             read_words(command, words) && follows_rules(*queued, words);
    });
  }
  const auto is_latest = [](std::string_view word) { return equals_ignoring_case(word, "LATEST"); };
  return (spec.flags & kFollowsRules) != 0 ||
         ((spec.flags & kFollowsRulesIfLatest) != 0 && std::ranges::any_of(argv, is_latest));
}

std::string_view first_key(const CommandSpec& spec, Argv argv) {
  if ((spec.flags & kPlacedByArgument) != 0 && argv.size() > 1) return argv[1];
  std::optional<std::string_view> first;
  for_each_key(spec, argv, [&](std::string_view key) { first = first.value_or(key); });
  return first.value_or("");
}

Argv find_movable_keys(MovableKeys movable, Argv argv) {
  if (movable.kind == MovableKeys::Kind::kStore || movable.kind == MovableKeys::Kind::kSort) {
    Argv last;
    for_each_store_or_pattern(movable, argv, [&](bool stores, Argv name) { last = stores ? name : last; });
    return last;
  }
  if (movable.kind == MovableKeys::Kind::kCounted) {
    const auto at = static_cast<size_t>(movable.at), step = static_cast<size_t>(movable.step);
    int64_t count = 0;
    const bool valid = at < argv.size() && parse_integer(argv[at], count) &&
                       static_cast<size_t>(count) <= (argv.size() - at - 1) / step;
    return valid ? argv.subspan(at + 1, static_cast<size_t>(count) * step) : Argv();
  }
  for (size_t at = 1; at < argv.size(); ++at) {
    if (equals_ignoring_case(argv[at], "STREAMS")) {
      const Argv rest = argv.subspan(at + 1);
      return rest.size() % 2 == 0 ? rest.first(rest.size() / 2) : Argv();
    }
    if (equals_ignoring_case(argv[at], "GROUP")) at += 2;  // a group or a consumer may be called STREAMS
  }
  return {};
}

}  // namespace cairn::server
