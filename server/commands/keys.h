// Which of a command's arguments are keys. Whoever needs them asks here: routing, the check for one slot, queues for
// rows and keys, WATCH, and COMMAND.
#pragma once

#include <string_view>
#include <vector>

#include "base/key_place.h"
#include "server/commands/command.h"
#include "server/commands/transaction.h"

namespace cairn::server {

struct KeyPositions {
  // These mean the same as in CommandSpec. If `first` is 0, no key has a fixed place.
  int first = 0, last = 0, step = 0;
  std::string_view flags = {};
  std::string_view notes = {};
  MovableKeys movable = {};

  bool any() const { return first != 0 || movable.kind != MovableKeys::Kind::kNone; }
};
inline KeyPositions key_positions(const CommandSpec& spec) {
  return {spec.first_key, spec.last_key, spec.step, spec.key_flags, spec.key_notes, spec.movable_keys};
}
// A subcommand that has a key names it first, as MEMORY USAGE does.
inline KeyPositions key_positions(const SubcommandSpec& sub) {
  if (!sub.arguments.starts_with("key:key")) return {};
  return {2, 2, 1, sub.key_flags};
}

// Every `movable.step`-th word is a key. Empty where the arguments are malformed: the evaluator answers the error.
Argv find_movable_keys(MovableKeys movable, Argv argv);
// Whether the command may read keys that it does not name. The queues of keys cannot order it among the commands of its
// connection.
inline bool reads_by_pattern(const CommandSpec& spec) { return spec.movable_keys.kind == MovableKeys::Kind::kSort; }
// For each pattern of a SORT, the prefix of the keys that it can name. Other commands have none.
std::vector<std::string_view> sort_pattern_prefixes(const CommandSpec& spec, Argv argv);
// Whether the command is a SORT with a pattern that names keys, or a transaction that has one.
bool has_sort_key_patterns(const CommandSpec& spec, Argv argv);
// Whether a hash tag confines the keys that the patterns of a SORT can name.
bool sort_patterns_stay_in_slot(const CommandSpec& spec, Argv argv, KeyPlace place);

// Whether the command may use the other series of a compaction rule, which it does not name. A transaction may if one
// of its commands may.
bool follows_rules(const CommandSpec& spec, Argv argv);

// Calls fn(key) for every key, in their order.
template <class Fn>
void for_each_key(const KeyPositions& keys, Argv argv, Fn fn) {
  const int argc = static_cast<int>(argv.size());
  const int last = keys.last < 0 ? argc + keys.last : keys.last;
  const int step = keys.step > 0 ? keys.step : 1;
  for (int i = keys.first; i > 0 && i <= last && i < argc; i += step) fn(argv[static_cast<size_t>(i)]);
  if (keys.movable.kind == MovableKeys::Kind::kNone) return;
  const Argv words = find_movable_keys(keys.movable, argv);
  for (size_t i = 0; i < words.size(); i += static_cast<size_t>(keys.movable.step)) fn(words[i]);
}

// EXEC has the keys of its commands and the watched ones.
template <class Fn>
void for_each_key(const CommandSpec& spec, Argv argv, Fn fn) {
  if (is_attempt(spec)) {  // see blocking/attempt.h
    const CommandSpec* inner = argv.size() > 2 ? find_command(argv[2]) : nullptr;
    if (inner != nullptr) for_each_key(key_positions(*inner), argv.subspan(2), fn);
    return;
  }
  if (!is_exec(spec)) return for_each_key(key_positions(spec), argv, fn);
  std::vector<std::string_view> words;
  if (argv.size() > 1 && read_words(argv[1], words)) {
    for (size_t i = 0; i < words.size(); i += 2) fn(words[i]);
  }
  for (size_t i = 2; i < argv.size(); ++i) {
    if (!read_words(argv[i], words) || words.empty()) continue;
    if (const CommandSpec* inner = find_queued_command(words[0])) for_each_key(key_positions(*inner), words, fn);
  }
}

}  // namespace cairn::server
