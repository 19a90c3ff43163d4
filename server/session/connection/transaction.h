// What a connection has collected between MULTI and EXEC, and the keys that it watches.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/key_place.h"
#include "base/types.h"
#include "server/call/command_sink.h"
#include "server/call/keyspace_choices.h"
#include "server/commands/transaction.h"

namespace cairn::server {

struct QueuedCommand {
  const CommandSpec* spec = nullptr;
  const SubcommandSpec* subcommand = nullptr;
  std::string words;  // as append_words() writes them
  bool of_databases = false;
  Selection selected = {};  // when it runs
  bool as_script = false;   // It travels as a ScriptCall with the option kSingleCommand.

  // Whether the leader runs it.
  bool in_range() const { return of_databases || as_script || spec->place != CommandPlace::kConnection; }
  bool own() const { return !in_range() || spec->session == SessionCommand::kSelect; }  // the connection answers it
};

// Thread safety: none; part of its session.
class Transaction {
 public:
  bool open() const { return open_; }
  bool failed() const { return failed_; }
  const std::vector<QueuedCommand>& commands() const { return commands_; }
  using Watched = std::map<std::pair<std::string, uint8_t>, std::string>;  // key, database -> encoded WatchMark
  const Watched& watched() const { return watched_; }
  size_t bytes() const { return bytes_; }  // The memory of commands and watched keys.
  size_t sent_bytes() const { return bytes_ - commands_.size() * sizeof(QueuedCommand); }  // What EXEC sends of them.
  // Of all its keys, the watched ones included; none while there are no keys.
  std::optional<KeyPlace> place() const { return place_; }
  const std::string& key() const { return key_; }  // in an ordered keyspace
  // By the last SELECT among its commands.
  const std::optional<Selection>& selected() const { return selected_; }
  void select(const Selection& selection) {
    selected_ = selection;
    uses_other_databases_ = uses_other_databases_ || selection.number != 0;
  }
  // Whether it watches a key of another database than 0, or one of its commands selects one, or flushes or swaps them.
  bool uses_other_databases() const { return uses_other_databases_ || watches_other_database_; }
  bool watches_other_database() const { return watches_other_database_; }
  void note_watch_in_other_database() { watches_other_database_ = true; }

  // Takes what it has collected and `more_bytes` from the budget, until it ends. False: the budget has no room.
  bool reserve(MemoryBudget& budget, size_t more_bytes) {
    constexpr size_t kGrantedBytes = 16U << 10;  // Each of thousands of connections may hold so much.
    if (bytes_ + more_bytes <= kGrantedBytes) return true;
    if (!memory_) memory_ = std::make_shared<MemoryReservation>();
    // Open transactions end only when their clients go on, and a large command that runs alone does not wait for that.
    // So once the others hold an eighth, they leave the room that such a command needs beyond its own eighth.
    const uint64_t eighth = budget.total() / 8;
    const uint64_t spared = MemoryBudget::kLoneTurnBytes - std::min(MemoryBudget::kLoneTurnBytes, eighth);
    const bool is_one_of_many = budget.used(MemoryConsumer::kTransactions) > memory_->bytes() + eighth;
    if (is_one_of_many && budget.left() < spared + more_bytes) return false;
    return budget.try_reserve(*memory_, MemoryConsumer::kTransactions, bytes_ + more_bytes, kGrantedBytes);
  }

  void begin() { open_ = true; }
  void end() { *this = {}; }  // nothing is watched any more
  void fail() { failed_ = open_; }
  void unwatch() {
    for (const auto& [key, mark] : watched_) bytes_ -= key.first.size() + mark.size();
    watched_.clear();
    watches_other_database_ = false;
    if (open_) return;
    place_.reset();
    memory_.reset();
  }
  void use_place(KeyPlace place, std::string_view key) {
    if (place_ && (place.slot != kAcrossRanges || *place_ == kAcrossKeyspaces)) return;
    place_ = place;
    key_ = is_ordered(place.keyspace) ? key : "";
  }
  void queue(const CommandSpec& spec, const SubcommandSpec* subcommand, Argv argv, bool of_databases, Selection in,
             bool as_script = false) {
    commands_.push_back({&spec, subcommand, {}, of_databases, in, as_script});
    uses_other_databases_ = uses_other_databases_ || (of_databases && spec.session != SessionCommand::kSelect);
    append_words(commands_.back().words, argv);
    bytes_ += commands_.back().words.size() + sizeof(QueuedCommand);
  }
  // A key that is watched already keeps its earlier mark.
  void watch(const std::string& key, uint8_t database, std::string_view mark) {
    if (watched_.emplace(std::pair(key, database), mark).second) bytes_ += key.size() + mark.size();
  }

 private:
  bool open_ = false;
  bool failed_ = false;
  bool uses_other_databases_ = false, watches_other_database_ = false;
  size_t bytes_ = 0;
  std::optional<KeyPlace> place_;
  std::vector<QueuedCommand> commands_;
  std::string key_;
  std::optional<Selection> selected_;
  Watched watched_;
  std::shared_ptr<MemoryReservation> memory_;
};

}  // namespace cairn::server
