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

// Invariant: only a candidate discovers, and its log has the better history as far as it has fetched that.
class Zab final : public Raft {
 public:
  using Raft::Raft;

 private:
  bool may_win(const VoteRequest& claim) const override;
  void ask_for_term(const VoteRequest& claim) override;
  void on_own_message(NodeId from, const Message& message) override;
  void elected() override;
  void leader_committed(LogIndex before) override;

  void on_new_epoch(NodeId from, const NewEpoch& message);
  void on_ack_epoch(NodeId from, const AckEpoch& ack);
  void on_history_request(NodeId from, const HistoryRequest& request);
  void on_history(NodeId from, const AppendRequest& part);
  void on_commit(NodeId from, const Commit& commit);
  void synchronize();
  void show_with_zxid(Step kind, NodeId node, LogIndex index);  // of that entry of the log

  // Of a candidate.
  struct Discovery {
    NodeId holder;  // of the best history so far
    AckEpoch best;
    std::optional<LogIndex> fetched;  // the log here equals it up to there; nullopt: the quorum is not complete
  };
  Discovery discovery_;
  NodeId left_out_;  // of this discovery: its history could not be had in the one before

  Instant committed_at_ = 0;  // of a leader
};

}  // namespace cairn::consensus
