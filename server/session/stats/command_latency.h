// How long commands take, by family and by keyspace: from the arrival of a command's last bytes to its reply being with
// the kernel.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>
#include <vector>

#include "base/metrics.h"
#include "server/call/by_keyspace.h"
#include "server/commands/command.h"

namespace cairn::server {

// Numbers the families of commands. A family is a group of the command table, divided into reads and writes.
struct CommandFamilies {
  static constexpr size_t kMax = 40;
  static size_t of(const CommandSpec& spec);  // `spec` must be an element of command_table().
  static size_t count();
  static std::string_view group(size_t family);
  static bool writes(size_t family);
};

// Single writer: the range loop.
using CommandTimes = std::array<DurationHistogram, CommandFamilies::kMax>;
using KeyspaceTimes = ByKeyspace<DurationHistogram>;

// The commands of one connection whose replies have not left. Commands of one kind that came together share an entry,
// and the clock is read once for all that leave together. Thread safety: none.
class LatencyTracker {
 public:
  // Notes a command whose reply is still to be sent. Calls must come in the order of `sequence`.
  void opened(uint64_t sequence, size_t family, KeyspaceId keyspace, Instant arrived) {
    if (first_ < entries_.size()) {
      Entry& last = entries_.back();
      if (last.family == family && last.keyspace == keyspace && last.arrived == arrived) {
        last.sequence = sequence;
        ++last.commands;
        return;
      }
    }
    entries_.push_back({sequence, arrived, 1, static_cast<uint32_t>(family), keyspace});
  }
  // Given that the replies of all sequences below `next` have left, tells whether sent() has something to count.
  bool any_below(uint64_t next) const { return first_ < entries_.size() && entries_[first_].sequence < next; }
  void sent(uint64_t next, Instant now, CommandTimes& times, KeyspaceTimes& keyspaces);

 private:
  struct Entry {
    uint64_t sequence = 0;  // The sequence of the newest command in this entry.
    Instant arrived = 0;
    uint32_t commands = 0;
    uint32_t family = 0;
    KeyspaceId keyspace;
  };
  std::vector<Entry> entries_;
  size_t first_ = 0;  // The entries in front of this index have been counted.
};

}  // namespace cairn::server
