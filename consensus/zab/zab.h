// ZAB (Junqueira, Reed, Serafini 2011); docs/internals/consensus.md. The pre-vote is its leader election. In discovery
// a quorum accepts the new epoch, and the leader-to-be takes over the best history among them. Synchronization ends
// when a quorum has that history and the NEWLEADER entry behind it. Broadcast follows.
//
// Synchronization and broadcast use the log matching of Raft: a zxid is the term and the index of an entry.
//
// The accepted epoch is HardState::term. The current epoch has no record: it is the term of the newest entry, so it
// cannot be durable before the history that it stands for.
#pragma once

#include <optional>

#include "consensus/raft/raft.h"

namespace cairn::consensus {

// Invariant: only a candidate runs discovery, and its log matches the best history up to Discovery::fetched.
class Zab final : public Raft {
 public:
  using Raft::Raft;

 private:
  bool may_win(const VoteRequest& claim) const override;
  void ask_for_term(const VoteRequest& claim) override;
  void on_own_message(NodeId from, const Message& message) override;
  void elected() override;
  void leader_committed(LogIndex previous_commit) override;

  void on_new_epoch(NodeId from, const NewEpoch& message);
  void on_ack_epoch(NodeId from, const AckEpoch& ack);
  void on_history_request(NodeId from, const HistoryRequest& request);
  void merge_fetched_history(NodeId from, const AppendRequest& part);
  void on_commit(NodeId from, const Commit& commit);
  void begin_synchronization_as_leader();
  // Records a diagnostic event with the zxid of the entry at `index`.
  void record_event_with_zxid(Step kind, NodeId node, LogIndex index);

  // A candidate's state during the discovery phase.
  struct Discovery {
    NodeId holder;  // The node with the most recent history seen so far.
    AckEpoch best;
    // The local log matches that history up to this index. Unset until a quorum has answered.
    std::optional<LogIndex> fetched;
  };
  Discovery discovery_;
  NodeId left_out_;  // This discovery ignores this node, because fetching its history failed last time.

  Instant committed_at_ = 0;  // When this leader last advanced its commit index.
};

}  // namespace cairn::consensus
