// What Raft, Multi-Paxos and ZAB have in common: one leader a term, pre-votes, flow control, leases, read rounds, joint
// changes, transfers, snapshots and damage. A protocol adds how a term is won, and how entries are accepted.
// One file per concern: leader_log.cc (inputs, storage, outputs), election.cc, replication.cc, readmission.cc,
// follower.cc, membership.cc, read_index.cc, lease.cc. docs/internals/consensus.md explains the rules; section numbers
// are those of the Raft paper (extended version) or, as "thesis", of Ongaro's dissertation.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/lazy_queue.h"
#include "consensus/leader/log_view.h"
#include "consensus/leader/roles.h"
#include "consensus/quorum.h"
#include "consensus/replicated_log.h"

namespace cairn::consensus {

// The constructor arguments that all consensus protocols share. `liveness` and `random` must outlive the protocol.
struct ReplicaSetup {
  NodeId self;
  ReplicaId replica;
  Incarnation incarnation;
  RaftOptions options;
  const LivenessView* liveness = nullptr;
  Random* random = nullptr;
  Instant now = 0;
};

bool well_formed(const AppendRequest& request);

class LeaderLog : public ReplicatedLog {
 public:
  LeaderLog(const ReplicaSetup& setup, RecoveredState recovered, uint32_t accept_quorum = 0);

  void step(Instant now, const Input& input, Output& out) override;
  Instant next_deadline() const override;
  bool may_serve(Instant now) const override;
  uint64_t confirmed_round(std::span<const Witness> witnesses) const override;
  bool may_propose() const override;
  bool has_room(uint64_t payload_bytes) const override;
  Status status() const override;
  Role role() const override;
  Term term() const override { return hard_.term; }
  NodeId leader() const override;
  LogIndex commit_index() const override { return commit_; }
  bool suspect() const override { return suspect_; }
  bool damaged() const override { return damaged_; }
  LogIndex last_index() const override { return log_.last_index(); }
  LogIndex first_index() const override { return log_.first_index(); }
  LogIndex held_from() const override { return log_.held_from(); }
  const Entry* held_entry(LogIndex index) const override {
    return index >= log_.held_from() && index <= log_.last_index() ? &log_.at(index) : nullptr;
  }
  LogIndex durable_on(NodeId node) const override;
  uint64_t log_bytes() const override { return log_.bytes(); }
  const Configuration& configuration() const override { return configurations_.back().second; }
  Configuration configuration_at(LogIndex index) const override;

 protected:
  using Step = ProtocolEvent::Kind;

  // Each protocol implements or overrides the following functions.
  virtual Term next_term() const { return hard_.term.next(); }
  // Asks the other voters to support this candidate in its new term. The protocol passes their votes to count_ballot().
  virtual void ask_for_term(const VoteRequest& claim) = 0;
  virtual void on_own_message(NodeId from, const Message& message) = 0;
  virtual bool may_win(const VoteRequest& claim) const = 0;  // Whether the candidate's log is recent enough to lead.
  // Called once a quorum has voted for this replica and its term is durable.
  virtual void elected() { become_leader(); }
  // Whether a joint configuration also needs an election quorum among its old voters.
  virtual bool outgoing_must_elect() const { return true; }
  virtual void role_left() {}
  virtual void lags(NodeId /*candidate*/) {}  // Called when a candidate's log is too far behind to win.
  virtual void append_to_log(Entry entry) = 0;
  virtual Entry outgoing(LogIndex index) const { return log_.at(index); }
  virtual void append_entries(NodeId from, const AppendRequest& request) = 0;
  virtual LogIndex replicated_index() = 0;  // On a leader, returns the index up to which a quorum has all entries.
  virtual void leader_committed(LogIndex /*before*/) {}
  virtual void on_snapshot_installed(const SnapshotInstalled& input);

  // leader_log.cc
  template <class Op>
  void write(Op op) {
    out_->writes.emplace_back(std::in_place_type<Op>, std::move(op));
    issued_ = issued_.next();
  }
  void save_hard_state(bool urgent);
  void release_log(uint64_t bytes_max);
  void truncate_log(LogIndex from);
  void on_storage_done(WriteSeq up_to);
  void on_time();
  void on_liveness(NodeId node);
  void on_received(NodeId from, const Message& message);
  void on_compact(const Compact& input);
  void on_suspect(std::string reason);
  void on_damaged();
  void mended();
  void lead_no_more(const char* reason);
  void may_campaign_again();
  void advance_commit(LogIndex to);
  void finish_step();
  void send(NodeId to, Message message);
  void send_gated(NodeId to, Message message);
  void event(Event::Kind kind, NodeId node = {}, LogIndex index = {}, std::string detail = {});
  void show(ProtocolEvent step);  // Records a diagnostic event with the current term.

  // election.cc
  Duration election_wait();
  bool may_campaign() const;
  bool follows_live_leader(NodeId asking) const;
  bool promise_holds() const;
  void become_follower(Term term, NodeId leader, const char* reason = "");
  void step_down(const char* reason);
  void campaign(bool transfer);
  void start_ballot(bool pre, bool transfer);
  void ask_promised();
  void check_ballots();
  void take_lead();
  void become_leader();
  void on_inherit();
  void leader_lost();
  void hand_over();
  void send_handover();
  VoteResult ballots_say(bool only_ordinary = false) const;
  void count_ballot(NodeId from, Ballot ballot);
  bool campaigns_in(Term term) const { return role() == Role::kCandidate && term == hard_.term; }
  void send_to_voters(const Message& message);
  void refuse_vote(NodeId to, const VoteRequest& claim, const char* why);
  bool hears_candidate(NodeId from, const VoteRequest& claim);
  void on_pre_vote(NodeId from, const VoteRequest& claim);
  bool give_term(NodeId from, const VoteRequest& claim, bool fit);
  void on_vote_reply(NodeId from, const VoteReply& reply);
  void on_timeout_now(NodeId from, const TimeoutNow& message);
  void on_campaign();
  void on_removed(NodeId node);

  // replication.cc (leader)
  void on_propose(const Proposal& proposal);
  LogIndex append_own(EntryType type, uint64_t time_ms, SharedBytes payload);
  Progress* progress_of(NodeId node);
  void replicate(Progress& peer);
  void broadcast();
  void send_entries(Progress& peer);
  void send_empty(Progress& peer);
  void send_round(Progress& peer);
  void send_new_round(Progress& peer);
  void ask_snapshot(Progress& peer);
  void arm_retry(Progress& peer);
  void retry(Progress& peer);
  void on_append_reply(NodeId from, const AppendReply& reply, const SuspectReply* suspect);
  void refused(Progress& peer, const AppendReply& reply);
  void on_snapshot_sent(const SnapshotSent& input);
  LogIndex matched_by_quorum();  // a quorum has acknowledged all up to here
  void maybe_commit();
  void schedule_notice();
  void send_notices_if_quiet();
  void send_notices();
  void check_quorum_reachable();
  void on_transfer(NodeId to);
  void maybe_send_timeout_now();

  // readmission.cc
  bool heed(Progress& peer, const AppendReply& reply, const SuspectReply* suspect);
  void distrust(Progress& peer, Incarnation incarnation, bool self_reported);
  void trust(Progress& peer);
  void tell_lost(const Progress& peer);
  void readmit_followers();
  void begin_readmission(Progress& peer);
  bool is_readmission_safe(const Progress& peer);
  void on_readmitted(NodeId from, const Readmitted& message);
  void on_lost_entries(NodeId from, const LostEntries& message);
  void on_readmission(NodeId from, const Readmission& message);

  // follower.cc
  void on_append_request(NodeId from, const AppendRequest& request);
  void accept_leader(NodeId from, Term term);
  void follow_commit(LogIndex told);
  void answer_append(NodeId to, const AppendRequest& request, LogIndex match);
  void refuse_append(NodeId to, const AppendRequest& request, LogIndex hint_index, Term hint_term);
  void acknowledge(NodeId to, LogIndex match, uint64_t read_seq);
  Message answer(const AppendReply& reply) const;

  // membership.cc
  LogIndex configuration_index() const { return configurations_.back().first; }
  void on_change_config(const ChangeConfig& wanted);
  void append_configuration(Configuration next);
  void configuration_changed();
  // Returns the configuration used for quorums. It is the current one, unless too many voters were declared permanently
  // lost.
  const Configuration& deciders() const { return survivors_ ? *survivors_ : configuration(); }
  template <class Value>
  uint64_t accepted_value(const Value& value) const {  // Returns the highest value that a commit quorum has reached.
    return quorum_value(deciders(), value, accepting_);
  }
  void find_survivors();
  void leave_joint_if_due();
  bool self_is_voter() const { return configuration().is_voter(self_); }

  // read_index.cc
  void on_read(uint64_t id);
  void begin_round();
  void release_reads();

  // lease.cc
  Instant lease_end_now(const Leader& leader) const;
  void record_support(Progress& peer, const AppendReply& reply);

  Leader* as_leader() { return std::get_if<Leader>(&role_); }
  const Leader* as_leader() const { return std::get_if<Leader>(&role_); }

  const NodeId self_;
  const ReplicaId replica_;
  const Incarnation incarnation_;
  const RaftOptions options_;
  const LivenessView& liveness_;
  Random& random_;
  const QuorumRule accepting_, electing_;

  HardState hard_;  // hard_.commit is the persisted commit index, which may lag behind commit_.
  LogView log_;
  // The configurations in the log, by index. The first one applies at the start of the log.
  LazyQueue<std::pair<LogIndex, Configuration>> configurations_;
  std::unique_ptr<Configuration> survivors_;
  LogIndex commit_;
  LogIndex applied_;
  LogIndex delivered_;  // handed out in Output::committed
  uint64_t last_time_ms_ = 0;
  bool suspect_ = false;
  // Implies suspect_. The hard state means nothing. A suspect replica that has not lost its state is called uncertain.
  bool state_lost_ = false;
  bool suspect_written_ = false;
  // An uncertain voter has refused this candidate, so its next election is unanimous. The pre-vote cannot always show
  // that, because phase 1 of Multi-Paxos may reveal further voters.
  bool tries_unanimity_ = false;
  Term readmitted_in_;  // The term in which a leader last readmitted this replica. It is not persisted.
  bool damaged_ = false;
  LogIndex told_commit_;  // The commit index learned while the state machine was corrupt. It applies after the repair.

  WriteSeq issued_;
  WriteSeq durable_;
  LogIndex durable_index_;                                // entries up to here are durable
  LazyQueue<std::pair<WriteSeq, LogIndex>> not_durable_;  // appends on their way to the disk, both rising

  std::variant<Follower, Candidate, Leader> role_;
  Promise promise_;
  Handover handover_;
  Instant silent_until_ = 0;
  Instant election_deadline_ = kNever;

  // Valid inside step() only.
  Instant now_ = 0;
  Output* out_ = nullptr;
  size_t writes_begin_ = 0;
};

}  // namespace cairn::consensus
