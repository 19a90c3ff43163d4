// Raft (Ongaro, Ousterhout 2014). Only a replica whose log is as new as those of a majority wins a term (5.4.1), so
// entries never travel towards a leader. docs/internals/consensus.md#raft names the test of each rule.
//
// The rules of the paper's figure 2 stand here, or in LeaderLog if every protocol with one leader has them:
//
//   State             durable: HardState and the log. Of a leader: Progress has nextIndex and matchIndex.
//   RequestVote       1. An old term is refused: LeaderLog::hears_candidate.
//                     2. One candidate of a term gets the vote (LeaderLog::give_term), if its log is as new: may_win.
//   AppendEntries     1. An old term is refused: LeaderLog::on_append_request.
//                     2. The entry before the new ones must match: append_entries.
//                     3, 4. A conflict deletes what follows, and new entries are appended: merge.
//                     5. The commit index follows the leader's: append_entries.
//   All servers       A higher term makes a follower: LeaderLog::become_follower.
//   Followers         They campaign when they lose their leader: LeaderLog::campaign.
//   Candidates        They take a term and ask for votes: LeaderLog::start_ballot, ask_for_term.
//   Leaders           They append and send (LeaderLog::on_propose), and go back after a refusal (LeaderLog::refused).
//                     They commit what a majority has (replicated_index), if it is of their term (maybe_commit).
#pragma once

#include "consensus/leader/leader_log.h"

namespace cairn::consensus {

// Invariant: the log takes no entry of a later term than the present one, and has every entry that it acknowledges.
class Raft : public LeaderLog {
 public:
  using LeaderLog::LeaderLog;

 protected:
  // voting.cc
  void ask_for_term(const VoteRequest& claim) override;
  void on_own_message(NodeId from, const Message& message) override;
  bool may_win(const VoteRequest& claim) const override;
  void lags(NodeId candidate) override;

  // log_matching.cc
  void append_to_log(Entry entry) final;
  void append_entries(NodeId from, const AppendRequest& request) final;
  void merge(const Entry& entry);
  LogIndex replicated_index() final;

 private:
  void on_vote_request(NodeId from, const VoteRequest& claim);
  void refuse_with_hint(NodeId to, const AppendRequest& request);
};

}  // namespace cairn::consensus
