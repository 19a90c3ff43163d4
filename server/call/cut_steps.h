// A cut is a consistent snapshot of the whole cluster (docs/design/backups.md). The node that takes one sends
// these transaction steps to the leader of every range. The body of the first two is their duration, as a varint.
#pragma once

#include "server/call/transaction_steps.h"
#include "sharding/range_descriptor.h"

namespace cairn::server {

// Prepares a snapshot: the range refuses new transactions, and drops the locks of those that have not prepared their
// writes. The reply is kStepDone, or kKeysTaken.
extern const CommandSpec kDrainStep;
// Locks the whole range against writes, and proposes the mark, the log entry at which the replicas take their snapshot.
// Reply: a MarkAnswer, or kKeysTaken.
extern const CommandSpec kMarkStep;
// Ends the lock of kMarkStep, as kReleaseStep does. +OK says that nothing was written since the snapshot's log entry
// (the mark), and that this entry is committed.
extern const CommandSpec kUnmarkStep;
inline constexpr std::array kCutSteps{&kDrainStep, &kMarkStep, &kUnmarkStep};

std::string cut_step_id(NodeId origin, uint64_t cut);

// What a snapshot tells a range about the restore or import that has closed its keyspace to clients.
struct CutFence {
  LogIndex index = {};  // The keyspace had a fence when the system range was at this index. 0: it had none.
  // The replicas keep the index in RangeDescriptor::fence_index. False only in old log entries.
  bool is_stored = false;

  void append_to(std::string& out) const;
  static CutFence decode(std::string_view bytes);
};
// Returns the key of the row whose deletion is the only operation of a mark, the log entry of a cluster-wide snapshot.
std::string snapshot_marker_row_key(std::string_view step_id, const CutFence& fence);
struct CutMark {
  uint64_t cut = 0;
  CutFence fence = {};
};
// If a log entry with these operations marks a cluster-wide snapshot (a cut), returns what it says.
std::optional<CutMark> decode_snapshot_marker(std::string_view operations);

struct MarkAnswer {
  std::string token;
  LogIndex index;
  sharding::RangeDescriptor range;
  std::vector<NodeId> nodes;  // The nodes with a replica of the range, the leader first.

  std::string encode() const;
  static std::optional<MarkAnswer> decode(std::string_view reply);
};

}  // namespace cairn::server
