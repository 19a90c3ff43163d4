// Leader election (5.2) and its restriction (5.4.1).
#include <utility>

#include "base/plant.h"
#include "consensus/raft/raft.h"

namespace cairn::consensus {

// 5.2: A candidate has voted for itself in a new term, and sends RequestVote to all other voters.
void Raft::ask_for_term(const VoteRequest& claim) {
  show({.kind = Step::kCandidate, .index = claim.last_index});
  send_to_voters(claim);
}

void Raft::on_own_message(NodeId from, const Message& message) {
  if (const auto* claim = std::get_if<VoteRequest>(&message)) return on_vote_request(from, *claim);
  if (const auto* reply = std::get_if<VoteReply>(&message)) return on_vote_reply(from, *reply);
}

// 5.2: The first eligible candidate of a term gets the vote. The reply waits until the vote is durable, because a voter
// that forgot it in a crash could elect a second leader.
void Raft::on_vote_request(NodeId from, const VoteRequest& claim) {
  if (!give_term(from, claim, may_win(claim))) return;
  show({Step::kVoteGranted, from});
  if (CAIRN_PLANTED("vote-before-sync")) return send(from, VoteReply{hard_.term, false, true});
  send_gated(from, VoteReply{hard_.term, false, true});
}

// 5.4.1: The last term decides, then the length. Some voter of each majority has every committed entry, so the winner
// has them all.
bool Raft::may_win(const VoteRequest& claim) const {
  return std::pair(claim.last_term, claim.last_index) >= std::pair(log_.last_term(), log_.last_index()) ||
         CAIRN_PLANTED("stale-log-elected");
}

// A candidate that asks a learner has a change of voters in its log that a later leader has overwritten here. If that
// leader died before it reached a voter, the candidate needs this vote, and its log is too good for the other voters.
// So the learner campaigns, without counting itself. It hands over as soon as its first entry is committed.
// A campaign would end that handover, and nothing else wakes the followers.
void Raft::lags(NodeId /*candidate*/) {
  const bool is_learner = !self_is_voter() && configuration().find(self_) != nullptr;
  const bool is_idle = election_deadline_ == kNever && handover_.at == kNever;
  if (is_learner && is_idle && !damaged_ && !CAIRN_PLANTED("learner-never-campaigns")) start_ballot(true, false);
}

}  // namespace cairn::consensus
