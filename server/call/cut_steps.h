// What the origin of a cut asks of the leader of every range (docs/internals/decisions/cut.md). These are steps of a
// transaction. The body of the first two says for how long they hold, as a varint.
#pragma once

#include "server/call/transaction_steps.h"
#include "sharding/range_descriptor.h"

namespace cairn::server {

// The range takes no new transaction, and drops the locks that have no intent. Reply: kStepDone, or kKeysTaken.
extern const CommandSpec kDrainStep;
// Locks the whole range against writes, and proposes the mark. Reply: a MarkAnswer, or kKeysTaken.
extern const CommandSpec kMarkStep;
// Ends the lock of kMarkStep, as kReleaseStep does. +OK says that nothing was written since the mark, and that the mark
// is committed.
extern const CommandSpec kUnmarkStep;
inline constexpr std::array kCutSteps{&kDrainStep, &kMarkStep, &kUnmarkStep};

std::string cut_step_id(NodeId origin, uint64_t cut);
// The only operation of a mark deletes this row.
std::string mark_row_of(std::string_view step_id);
// Returns the cut whose mark a log entry with these operations is, or nothing for any other entry.
std::optional<uint64_t> cut_marked_by(std::string_view operations);

struct MarkAnswer {
  std::string token;
  LogIndex index;
  sharding::RangeDescriptor range;
  std::vector<NodeId> nodes;  // The nodes with a replica of the range, the leader first.

  std::string encode() const;
  static std::optional<MarkAnswer> decode(std::string_view reply);
};

}  // namespace cairn::server
