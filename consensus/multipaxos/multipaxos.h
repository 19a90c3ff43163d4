// Multi-Paxos (Lamport 2001, section 3); docs/internals/consensus.md. Any replica may lead: phase 1 tells it, once for
// all open slots, what it has to propose again. An acceptor takes slots in any order, and forgets none because of
// another.
//
// The log holds the entries that are chosen. That of a candidate or leader goes on with what it proposes.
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
  static constexpr uint64_t kWindow = 256;  // slots that an acceptor takes behind its first gap

  using Slots = std::map<LogIndex, Entry>;
  static std::unique_ptr<MultiPaxos> recover(const Seat& seat, RecoveredState recovered);
  MultiPaxos(const Seat& seat, RecoveredState chosen, Slots open);

  std::vector<Entry> stored_entries() const override;

 private:
  void on_own_message(NodeId from, const Message& message) override;

  // acceptor.cc: also the learner
  bool may_win(const VoteRequest& claim) const override;
  void lags(NodeId candidate) override;
  void append_entries(NodeId from, const AppendRequest& request) override;
  void on_snapshot_installed(const SnapshotInstalled& input) override;
  void on_prepare(NodeId from, const Prepare& prepare);
  void accept(Entry slot);
  LogIndex accepted_through();
  void extend_log(const Entry& value);
  void learn(LogIndex up_to);
  void note_chosen(LogIndex up_to);

  // proposer.cc
  Term next_term() const override;
  void ask_for_term(const VoteRequest& claim) override;
  bool outgoing_must_elect() const override;
  void elected() override;
  void role_left() override;
  void append_to_log(Entry entry) override;
  Entry outgoing(LogIndex index) const override;
  LogIndex replicated_index() override;
  void leader_committed(LogIndex before) override;
  void prepare_voters();
  void on_promise(NodeId from, const PromiseReply& promise);
  void pick(const Entry& slot);
  void drop_proposals();
  void propose_again(const std::vector<Entry>& values);
  void on_accepted_ahead(NodeId from, const AcceptedAhead& message);
  bool has_accepted(NodeId node, LogIndex index);

  LogIndex chosen_;  // above commit_index() only while the state machine is damaged
  uint64_t chosen_time_ms_ = 0;
  Slots accepted_;        // behind chosen_
  LogIndex through_;      // all slots up to here are chosen, or accepted in
  Term through_term_;     // this ballot
  LogIndex told_chosen_;  // in that ballot: a request may overtake those that fill the gap before it

  // Of a candidate.
  VoteRequest claim_;
  std::map<NodeId, LogIndex> next_page_;  // of the voters that were asked
  Slots picks_;                           // of the highest ballot that was reported

  // Of a leader.
  struct Ahead {
    Incarnation life;
    std::set<LogIndex> slots;
  };
  std::map<NodeId, Ahead> ahead_;
};

}  // namespace cairn::consensus
