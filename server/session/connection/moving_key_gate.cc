#include "server/session/connection/moving_key_gate.h"

#include <algorithm>
#include <ranges>

#include "server/commands/databases.h"
#include "server/commands/keys.h"
#include "server/commands/transaction.h"
#include "sharding/slot.h"

namespace cairn::server {

// Before the switch the keys belong to the source, and after it to the target.
bool MovingKeyGate::is_moving(const Selection& selected, std::string_view key) const {
  if (!choices_.moving || selected.database != 0) return false;
  const KeyspaceChoices::Moving& moving = *choices_.moving;
  const KeyspaceId keyspace = choices_.keyspace_of(selected, key);
  const auto begins_key = [key](const std::string& prefix) { return key.starts_with(prefix); };
  return (keyspace == moving.target || keyspace == moving.source) && std::ranges::any_of(moving.prefixes, begins_key);
}

std::string MovingKeyGate::refusal_of_given_up_key(const Invocation& command) const {
  std::string error;
  if (choices_.former_prefixes.empty() || command.spec->place == CommandPlace::kHome) return error;
  const Selection selected = client_.transaction.selected().value_or(client_.selected);
  for_each_key(key_positions(*command.spec), command.argv, [&](std::string_view key) {
    if (choices_.has_given_up(selected.keyspace, key))
      error = "ERR the keys with this prefix have moved out of the selected keyspace; use them in database 0";
  });
  return error;
}

// Only a keyspace with a prefix rule can be renumbered. The operator's command ends only after all earlier leases.
// An eventually consistent keyspace must work without a majority, so it relies on all nodes confirming the change.
bool MovingKeyGate::needs_current_number() const {
  const Selection& selected = client_.selected;
  return selected.number < kDatabases && choices_.database_zero->has_leader(selected.keyspace) &&
         std::ranges::contains(choices_.rules, selected.keyspace, &KeyspaceChoices::Rule::to);
}

bool MovingKeyGate::uses_moving_key(const Selection& selected, const Invocation& command) const {
  const CommandSpec& spec = *command.spec;
  if (spec.place == CommandPlace::kHome) return false;
  if (spec.place == CommandPlace::kEverywhere || spec.place == CommandPlace::kWalk) return true;
  bool has_keys = false, moves = false;
  const auto look = [&](std::string_view key) {
    has_keys = true;
    moves = moves || is_moving(selected, key);
  };
  for_each_key(key_positions(spec), command.argv, look);
  if (command.subcommand != nullptr) for_each_key(key_positions(*command.subcommand), command.argv, look);
  const bool runs_in_range = spec.place != CommandPlace::kConnection || (command.flags() & kInRange) != 0;
  return moves || (!has_keys && runs_in_range && is_moving(selected, {}));
}

bool MovingKeyGate::transaction_uses_moving_key() const {
  const Transaction& transaction = client_.transaction;
  const KeyspaceId keyspace = transaction.place().value_or(KeyPlace()).keyspace;
  std::vector<std::string_view> words;
  const auto is_watched = [&](const auto& one) { return is_moving({0, keyspace, one.first.second}, one.first.first); };
  const auto is_used = [&](const QueuedCommand& queued) {
    return read_words(queued.words, words) && uses_moving_key(queued.selected, {queued.spec, queued.subcommand, words});
  };
  return std::ranges::any_of(transaction.watched(), is_watched) || std::ranges::any_of(transaction.commands(), is_used);
}

bool MovingKeyGate::concerns(const Invocation& command) const {
  if (!client_.transaction.open()) return uses_moving_key(client_.selected, command);
  return command.spec->session == SessionCommand::kExec && transaction_uses_moving_key();
}

// Nothing is known about the commands from before the move, so the first call counts all of them.
void MovingKeyGate::note_admitted(bool is_concerned) {
  if (!choices_.moving) return;
  if (std::exchange(noted_move_, choices_.moving->serial) != choices_.moving->serial || is_concerned)
    last_sequence_ = replies_.oldest() + replies_.size();
}

bool MovingKeyGate::has_unanswered(bool has_held) const {
  if (!choices_.moving || (replies_.empty() && !has_held)) return false;
  if (client_.file.only_file) return false;  // An export reads a snapshot from before the move, and may take hours.
  return noted_move_ != choices_.moving->serial || replies_.oldest() <= last_sequence_;
}

void MovingKeyGate::follow_switches(const std::function<void(const Invocation&)>& queue) {
  if (std::exchange(client_.known_switches, choices_.switches) == choices_.switches) return;
  Selection& selected = client_.selected;
  selected.keyspace = choices_.successor_of(selected.keyspace);
  // If the keyspace was renumbered, the connection stays with its number.
  for (const auto& [number, keyspace] : choices_.by_number) {
    if (keyspace != selected.keyspace || number == selected.number) continue;
    const auto heir = choices_.by_number.find(selected.number);
    selected.keyspace = heir != choices_.by_number.end() ? heir->second : placeholder_keyspace(selected.number);
    break;
  }
  Transaction& transaction = client_.transaction;
  if (transaction.failed() || (!transaction.open() && transaction.watched().empty())) return;
  const Transaction before = std::exchange(transaction, {});
  watch_again(before);
  if (before.open()) transaction.begin();
  std::vector<std::string_view> words;
  for (const QueuedCommand& command : before.commands()) {
    if (read_words(command.words, words)) queue({command.spec, command.subcommand, words});
  }
}

// One watched key that has moved makes the EXEC return nil, so the others are dropped. The key gets an empty mark,
// which every leader takes for a change. Its own may be valid, if the WATCH has waited for the switch. The EXEC still
// goes to a leader, because one with a token may have committed before.
void MovingKeyGate::watch_again(const Transaction& before) {
  const std::optional<KeyPlace> place = before.place();
  if (before.watched().empty() || !place) return;
  Transaction& transaction = client_.transaction;
  if (before.watches_other_database()) transaction.note_watch_in_other_database();
  for (const auto& [key, database] : before.watched() | std::views::keys) {
    const KeyspaceId keyspace = choices_.keyspace_of({0, choices_.successor_of(place->keyspace), database}, key);
    if (keyspace == place->keyspace || *place == kAcrossKeyspaces) continue;
    transaction.watch(key, database, WatchMark{.moment = {}, .database = database}.encode());
    return transaction.use_place({keyspace, sharding::key_slot(key)}, key);
  }
  for (const auto& [watched, mark] : before.watched()) transaction.watch(watched.first, watched.second, mark);
  // Once the last rule is gone, `default` has all keys, and no command could join a transaction across keyspaces.
  const bool is_reunited = *place == kAcrossKeyspaces && choices_.database_zero->routes.empty() && !choices_.moving;
  transaction.use_place(is_reunited ? KeyPlace({}, kAcrossRanges) : *place, before.key());
}

}  // namespace cairn::server
