// What a connection has collected between MULTI and EXEC, and the keys that it watches.
#pragma once

#include <cstdint>
#include <map>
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
  // The command concerns whole databases, as SELECT and SWAPDB do, and their leader runs it.
  bool of_databases = false;
  Selection selected = {};  // The database that is selected when the command runs.

  // Whether the leader of a range runs the command.
  bool in_range() const { return of_databases || spec->place != CommandPlace::kConnection; }
  // Whether the connection writes the command's reply itself.
  bool own() const { return !in_range() || spec->session == SessionCommand::kSelect; }
};

// Thread safety: none; part of its session.
class Transaction {
 public:
  bool open() const { return open_; }
  bool failed() const { return failed_; }
  const std::vector<QueuedCommand>& commands() const { return commands_; }
  // Maps a key and its database to the encoded WatchMark.
  using Watched = std::map<std::pair<std::string, uint8_t>, std::string>;
  const Watched& watched() const { return watched_; }
  size_t bytes() const { return bytes_; }  // Returns the memory that the queued commands and the watched keys take.
  // Returns the common place of all keys of the transaction, watched ones included, or nothing while it has no keys.
  std::optional<KeyPlace> place() const { return place_; }
  const std::string& key() const { return key_; }  // In an ordered keyspace, the key that has fixed place().
  // Returns what the last SELECT among the queued commands has chosen, if there is one.
  const std::optional<Selection>& selected() const { return selected_; }
  void select(const Selection& selection) { selected_ = selection; }

  void begin() { open_ = true; }
  void end() { *this = {}; }  // Ends the transaction, and forgets the watched keys too.
  void fail() { failed_ = open_; }
  void unwatch() {
    for (const auto& [key, mark] : watched_) bytes_ -= key.first.size() + mark.size();
    watched_.clear();
    if (!open_) place_.reset();
  }
  void use_place(KeyPlace place, std::string_view key) {
    if (place_ && place.slot != kAcrossRanges) return;
    place_ = place;
    key_ = is_ordered(place.keyspace) ? key : "";
  }
  void queue(const CommandSpec& spec, const SubcommandSpec* subcommand, Argv argv, bool of_databases, Selection in) {
    commands_.push_back({&spec, subcommand, {}, of_databases, in});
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
  size_t bytes_ = 0;
  std::optional<KeyPlace> place_;
  std::vector<QueuedCommand> commands_;
  std::string key_;
  std::optional<Selection> selected_;
  Watched watched_;
};

}  // namespace cairn::server
