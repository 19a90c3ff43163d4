// Keeps the recent changes of the keys that a key move copies, in the order of the range's log
// (docs/design/key-moves.md#changes). Every replica of the source has one, so the move continues after a failover.
#pragma once

#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "base/memory_budget.h"
#include "server/commands/key_move/key_move_commands.h"
#include "server/commands/key_move/moved_rows.h"

namespace cairn::server {

class ChangeLog;

// The memory that all change logs of a node share. Above the limit the oldest changes go, in whichever range they are.
class ChangeLogMemory {
 public:
  ChangeLogMemory(MemoryBudget& budget, uint64_t bytes_max) : budget_(budget), bytes_max_(bytes_max) {}
  void add(std::weak_ptr<ChangeLog> log, LogIndex index, uint64_t bytes);

 private:
  struct Share {
    std::weak_ptr<ChangeLog> log;
    LogIndex index;
    uint64_t bytes = 0;
  };
  MemoryBudget& budget_;
  const uint64_t bytes_max_;
  std::deque<Share> shares_;  // The oldest comes first.
  uint64_t bytes_ = 0;
  MemoryReservation reservation_;
};

// Invariant: the log has all changes of the entries behind `complete_after_`, and none of earlier ones.
// Thread safety: on the range loop.
class ChangeLog : public std::enable_shared_from_this<ChangeLog> {
 public:
  ChangeLog(uint64_t move, std::span<const std::string> key_prefixes, std::shared_ptr<ChangeLogMemory> memory)
      : move_(move), filter_(key_prefixes), memory_(std::move(memory)) {}

  uint64_t move() const { return move_; }
  // Records operations that the replica has just applied. A large entry comes in several calls.
  void record(LogIndex index, std::string_view operations);
  void forget_up_to(LogIndex index);
  bool is_complete_after(LogIndex index) const;

  // Fills in `operations`, `position.index`, `position.offset` and `is_at_end`. The changes end with the entry `last`.
  // Requires: is_complete_after(from.index), and the entry `last` is applied.
  void read(ChangePosition from, LogIndex last, uint64_t bytes_max, KeyMoveReply& reply) const;

 private:
  struct Entry {
    LogIndex index;
    std::string operations;
  };
  const uint64_t move_;
  const MovedRowFilter filter_;
  const std::shared_ptr<ChangeLogMemory> memory_;
  std::deque<Entry> entries_;  // Only those with changes, the oldest first.
  LogIndex complete_after_;
};

}  // namespace cairn::server
