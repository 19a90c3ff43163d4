// Multi-Paxos (Lamport 2001, section 3); docs/internals/consensus.md. Any replica may lead: phase 1 tells it, once for
// all open slots, what it has to propose again. An acceptor takes slots in any order, and forgets none because of
// another.
//
// The log holds the chosen entries. On a candidate or leader, its own proposals follow them.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <vector>

#include "consensus/leader/leader_log.h"

namespace cairn::consensus {

// Invariant: no slot is accepted in a higher ballot than the promised one, and values are learnt only while the log has
// no proposals.
class MultiPaxos final : public LeaderLog {
 public:
  static constexpr uint64_t kWindow = 256;  // An acceptor accepts at most this many slots after its first gap.

  using Slots = std::map<LogIndex, Entry>;
  static std::unique_ptr<MultiPaxos> recover(const ReplicaSetup& setup, RecoveredState recovered);
  MultiPaxos(const ReplicaSetup& setup, RecoveredState chosen, Slots open);

  std::vector<Entry> stored_entries() const override;

 private:
  void on_own_message(NodeId from, const Message& message) override;

  // The acceptor and learner roles, in acceptor.cc.
  bool may_win(const VoteRequest& claim) const override;
  void lags(NodeId candidate) override;
  void append_entries(NodeId from, const AppendRequest& request) override;
  void on_snapshot_installed(const SnapshotInstalled& input) override;
  void on_prepare(NodeId from, const Prepare& prepare);
  void accept_and_persist_slot(Entry slot);
  LogIndex last_contiguous_accepted_index();
  void append_value_to_memory_log(const Entry& value);
  void append_chosen_values(LogIndex up_to);
  void advance_chosen_index(LogIndex up_to);

  // proposer.cc
  Term next_term() const override;
  void ask_for_term(const VoteRequest& claim) override;
  bool outgoing_must_elect() const override;
  void elected() override;
  void role_left() override;
  void append_to_log(Entry entry) override;
  Entry outgoing(LogIndex index) const override;
  LogIndex replicated_index() override;
  void leader_committed(LogIndex previous_commit) override;
  void send_prepare_to_unasked_voters();
  void on_promise(NodeId from, const PromiseReply& promise);
  void keep_highest_ballot_value(const Entry& slot);
  void truncate_unchosen_entries();
  void repropose_and_become_leader(const std::vector<Entry>& values);
  void record_out_of_order_accepts(NodeId from, const AcceptedAhead& message);
  bool has_accepted(NodeId node, LogIndex index);

  LogIndex chosen_;  // above commit_index() only while the state machine is damaged
  uint64_t chosen_time_ms_ = 0;
  Slots accepted_;        // The accepted slots after chosen_.
  LogIndex through_;      // All slots up to this index are chosen, or accepted in through_term_.
  Term through_term_;     // The ballot that through_ and told_chosen_ refer to.
  LogIndex told_chosen_;  // The leader reported slots up to here as chosen. Some may not have arrived yet.

  // State that only a candidate uses.
  VoteRequest claim_;
  std::map<NodeId, LogIndex> next_page_;  // For each voter, the index at which the next page of its promise starts.
  Slots picks_;                           // For each slot, the reported value with the highest ballot.

  // The slots that a follower has accepted after a gap. Only a leader tracks them.
  struct Ahead {
    Incarnation life;
    std::set<LogIndex> slots;
  };
  std::map<NodeId, Ahead> ahead_;
};

}  // namespace cairn::consensus
