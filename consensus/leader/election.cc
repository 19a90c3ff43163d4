// Elections: Raft 5.2 and 5.4.1, pre-vote and CheckQuorum (thesis 9.6, 6.2), leadership transfer
// (thesis 3.10).
#include <algorithm>
#include <tuple>
#include <utility>

#include "base/assert.h"
#include "base/checksum.h"
#include "consensus/leader/leader_log.h"

namespace cairn::consensus {
namespace {
// Orders the replicas that campaign at the same time: the best log first. Among equal logs each group has another
// order, so that the leaders of a dead node are spread.
auto precedence(Term last_term, LogIndex last_index, NodeId node, uint64_t group) {
  return std::tuple(last_term, last_index, hash64("candidate", (group << 32) ^ node.value), node);
}
}  // namespace

Duration LeaderLog::election_wait() { return options_.election_timeout + random_.below(options_.election_timeout + 1); }

// A voter that an uncommitted change removes still campaigns, without counting itself: it may be the only one
// whose log can win and so complete the change (thesis 4.2.2).
bool LeaderLog::may_campaign() const {
  if (state_lost_ || damaged_) return false;
  if (self_is_voter()) return true;
  return configurations_.size() > 1 && configuration_index() > commit_ &&
         configurations_[configurations_.size() - 2].second.is_voter(self_);
}

bool LeaderLog::promise_holds() const {
  if (promise_.node.value == 0) return false;
  const PeerLiveness& peer = liveness_.peer(promise_.node);
  return peer.granted == promise_.epoch && peer.incarnation == promise_.incarnation;
}

// True if electing `asking` could go against a leader that this replica still supports. The supported node
// itself may ask: it does not lead any more.
bool LeaderLog::follows_live_leader(NodeId asking) const {
  if (as_leader()) return true;
  if (CAIRN_PLANTED("vote-while-supporting")) return false;
  if (promise_.node != asking && promise_holds()) return true;
  const auto* follower = std::get_if<Follower>(&role_);
  return follower != nullptr && follower->leader.value != 0 && follower->leader != asking && !follower->lost &&
         may_campaign();
}

void LeaderLog::become_follower(Term term, NodeId leader, const char* reason) {
  CAIRN_ASSERT_MSG(term >= hard_.term, "term went back");
  const Term before_term = hard_.term;
  const NodeId before_leader = this->leader();
  const Role before_role = role();
  if (term > hard_.term) {
    hard_.term = term;
    hard_.voted_for = {};
    hard_.voted_incarnation = {};
    save_hard_state(true);
  }
  if (Leader* lead = as_leader()) {
    lead->reads.fail_all([&](const ReadQueue::Waiting& read) { out_->reads.push_back({read.id, {}, false}); });
    event(Event::Kind::kSteppedDown, leader, {}, reason);
    show({.kind = Step::kSteppedDown, .why = reason});
  }
  role_ = Follower{leader, leader.value == 0 ? Incarnation{} : liveness_.peer(leader).incarnation, false};
  if (before_role != Role::kFollower) role_left();
  if (term > before_term || leader.value != 0) handover_ = {};
  election_deadline_ = may_campaign() ? std::max(silent_until_, now_ + election_wait()) : kNever;
  if (before_role != Role::kFollower || leader != before_leader) event(Event::Kind::kBecameFollower, leader);
  if (leader.value != 0) {
    tries_unanimity_ = false;
    show({Step::kFollower, leader});
  } else if (before_role == Role::kCandidate || before_role == Role::kPreCandidate) {
    show({.kind = Step::kNoLeader, .why = reason});
  }
  if (before_role != Role::kFollower || term != before_term || leader != before_leader) out_->status_changed = true;
}

void LeaderLog::step_down(const char* reason) { become_follower(hard_.term, {}, reason); }

// The links have withdrawn support from the leader's node: one after the other in the order of the voters, so
// that votes do not split. Each group begins with another one, so that the leaders of a dead node are spread.
void LeaderLog::leader_lost() {
  auto& follower = std::get<Follower>(role_);
  follower.lost = true;
  show({Step::kLeaderLost, follower.leader});
  if (!may_campaign()) return;
  uint64_t candidates = 0, own = 0;
  for (const Member& member : configuration().members()) {
    if (member.node == follower.leader || !configuration().is_voter(member.node)) continue;
    if (member.node == self_) own = candidates;
    ++candidates;
  }
  const uint64_t rank = candidates == 0 ? 0 : (own + candidates - options_.first_candidate % candidates) % candidates;
  const Duration jitter = random_.below(options_.campaign_stagger / 4 + 1);
  election_deadline_ = std::max(silent_until_, now_ + rank * options_.campaign_stagger + jitter);
}

// A follower that has missed the change would sleep, and refuse its vote, as long as that node lives.
void LeaderLog::on_removed(NodeId node) {
  if (promise_.node == node) promise_ = {};
  const auto* follower = std::get_if<Follower>(&role_);
  if (follower != nullptr && follower->leader == node) become_follower(hard_.term, {});
}

void LeaderLog::on_campaign() {
  if (Leader* lead = as_leader()) {  // it asks those again that have not answered yet
    for (Progress& peer : lead->peers) {
      if (peer.state == Progress::State::kProbe) retry(peer);
    }
    return;
  }
  if (!may_campaign()) return;
  if (promise_.node != self_ && promise_holds()) {
    event(Event::Kind::kVoteRefused, self_, {}, "supports another leader");
    return;
  }
  campaign(false);
}

void LeaderLog::campaign(bool transfer) {
  if (role() == Role::kCandidate) role_left();
  if (!may_campaign()) {
    election_deadline_ = kNever;
    return;
  }
  if (now_ < silent_until_) {
    election_deadline_ = silent_until_;
    return;
  }
  start_ballot(!transfer, transfer);
}

void LeaderLog::start_ballot(bool pre, bool transfer) {
  election_deadline_ = now_ + election_wait();
  // A vote for oneself would break a promise like any other vote. A pre-vote asks only.
  if (!pre && !transfer && promise_.node != self_ && promise_holds()) return;
  handover_ = {};
  out_->status_changed = true;
  VoteRequest request;
  request.last_index = log_.last_index();
  request.last_term = log_.last_term();
  request.incarnation = incarnation_;
  request.pre = pre;
  request.transfer = transfer;
  if (pre) {
    role_ = Candidate{true, {}, {}, hard_.term};
    request.term = hard_.term.next();
    event(Event::Kind::kBecamePreCandidate);
    show({.kind = Step::kPreVote, .index = request.last_index});
  } else {
    request.unanimous = !transfer && (std::exchange(tries_unanimity_, false) || ballots_say(true) != VoteResult::kWon);
    const Term began_in = std::exchange(hard_.term, next_term());
    hard_.voted_for = self_;
    hard_.voted_incarnation = incarnation_;
    save_hard_state(true);
    role_ = Candidate{false, issued_, {}, began_in, request.unanimous};
    request.term = hard_.term;
    event(Event::Kind::kBecameCandidate);
  }
  if (pre) {
    send_to_voters(request);
    ask_promised();
  } else {
    ask_for_term(request);
  }
  check_ballots();
}

void LeaderLog::send_to_voters(const Message& message) {
  for (const Member& member : configuration().members()) {
    if (member.node != self_ && configuration().is_voter(member.node)) send(member.node, message);
  }
}

// Does the node this replica is bound to still lead? A pre-vote for a term it has is always refused with the
// term it is in: a newer one ends the promise. A leader sends an append along.
void LeaderLog::ask_promised() {
  if (promise_.node.value == 0 || !promise_holds()) return;
  send(promise_.node, VoteRequest{promise_.term, log_.last_index(), log_.last_term(), incarnation_, true, false});
}

// An ordinary election needs a quorum of trusted voters, and a trusted candidate. A unanimous one is safe as long as a
// minority has really lost anything, because it hears from a replica that remembers each vote and each committed entry.
// A pre-vote counts in both ways, to find out which election can be won.
VoteResult LeaderLog::ballots_say(bool only_ordinary) const {
  const auto& candidate = std::get<Candidate>(role_);
  const auto is_suspect = [&](NodeId node) { return std::ranges::count(candidate.suspects, node) != 0; };
  const auto ballot_of = [&](NodeId node) {
    if (node == self_) return Ballot::kYes;
    for (const auto& [voter, ballot] : candidate.ballots) {
      if (voter == node) return ballot;
    }
    return Ballot::kNone;
  };
  Configuration electors = deciders();
  if (!outgoing_must_elect()) electors.outgoing.clear();
  const auto trusted_ballot_of = [&](NodeId node) { return is_suspect(node) ? Ballot::kNo : ballot_of(node); };
  const VoteResult ordinary =
      suspect_ || candidate.unanimous ? VoteResult::kLost : tally(electors, trusted_ballot_of, electing_);
  if (ordinary == VoteResult::kWon || only_ordinary || !(candidate.pre || candidate.unanimous)) return ordinary;
  // A node that the operator has declared lost will never answer, so it abstains.
  const auto answer_of = [&](NodeId node) { return liveness_.given_up(node) ? Ballot::kNo : ballot_of(node); };
  const auto abstains = [&](NodeId node) { return is_suspect(node) || liveness_.given_up(node); };
  const VoteResult unanimous = tally_unanimous(electors, answer_of, abstains, electing_);
  return unanimous == VoteResult::kLost ? ordinary : unanimous;
}

void LeaderLog::check_ballots() {
  auto* candidate = std::get_if<Candidate>(&role_);
  if (candidate == nullptr) return;
  const VoteResult result = ballots_say();
  if (result == VoteResult::kLost) {
    become_follower(hard_.term, {}, "too many voters refuse");
  } else if (result == VoteResult::kWon) {
    if (candidate->pre) {
      start_ballot(false, false);
    } else if (durable_ >= candidate->own_vote) {
      elected();
    }
  }
}

void LeaderLog::take_lead() {
  CAIRN_ASSERT_MSG(!state_lost_, "a replica that has lost its state would lead");
  if (std::exchange(suspect_, false)) event(Event::Kind::kMended);  // It was uncertain, and every voter has agreed.
  event(Event::Kind::kBecameLeader);
  show({Step::kLeader});
  out_->status_changed = true;
  election_deadline_ = kNever;
  promise_ = {};
  tries_unanimity_ = false;
  Leader& lead = role_.emplace<Leader>();
  for (LogIndex i = commit_.next(); i <= log_.last_index(); i = i.next()) {
    lead.uncommitted_bytes += log_.at(i).payload.size();
  }
  for (const Member& member : configuration().members()) {
    if (member.node == self_) continue;
    Progress peer;
    peer.member = member;
    peer.next = log_.last_index().next();
    lead.peers.push_back(std::move(peer));
  }
  check_quorum_reachable();
}

void LeaderLog::become_leader() {
  take_lead();
  as_leader()->noop = append_own(EntryType::kNoOp, last_time_ms_, {});
  maybe_commit();
}

// Nobody else can lead this term: candidates take later ones. The entry before the log is its first committed one.
void LeaderLog::on_inherit() {
  const bool untouched = hard_.term == log_.start_term() && log_.last_index() == log_.start_index() &&
                         hard_.voted_for.value == 0 && role() == Role::kFollower && leader().value == 0;
  if (!untouched || suspect_ || !may_campaign()) return;
  hard_.voted_for = self_;
  hard_.voted_incarnation = incarnation_;
  save_hard_state(false);
  take_lead();
  as_leader()->noop = commit_;
  broadcast();
}

void LeaderLog::refuse_vote(NodeId to, const VoteRequest& claim, const char* why) {
  event(Event::Kind::kVoteRefused, to, claim.last_index, why);
  show({.kind = claim.pre ? Step::kPreVoteRefused : Step::kVoteRefused, .node = to, .why = why});
  // A replica without its state abstains where that helps. An uncertain one says why it refuses an ordinary election.
  const bool is_ordinary = !claim.pre && !claim.unanimous;
  const bool as_suspect = suspect_ && state_lost_ != is_ordinary && claim.term >= hard_.term;
  send(to, VoteReply{as_suspect && !claim.pre ? claim.term : hard_.term, claim.pre, false, as_suspect});
}

// False: it is refused, whatever its log is.
bool LeaderLog::hears_candidate(NodeId from, const VoteRequest& claim) {
  if (claim.term < hard_.term) {
    refuse_vote(from, claim, "old term");
  } else if (state_lost_ || (suspect_ && !claim.pre && !claim.unanimous)) {
    refuse_vote(from, claim, "own storage is corrupt");
  } else if (now_ < silent_until_) {
    refuse_vote(from, claim, "silent after start");
  } else if (!claim.transfer && follows_live_leader(from)) {
    refuse_vote(from, claim, "supports another leader");
    // It has missed who leads; an append tells it, and if its term is newer its answer tells us.
    if (as_leader() != nullptr) {
      if (Progress* peer = progress_of(from)) send_round(*peer);
    } else if (promise_.node != from) {
      ask_promised();
    }
  } else {
    return true;
  }
  return false;
}

void LeaderLog::on_pre_vote(NodeId from, const VoteRequest& claim) {
  if (!hears_candidate(from, claim)) return;
  if (claim.term <= hard_.term) return refuse_vote(from, claim, "old term");
  if (may_win(claim)) {
    show({Step::kPreVoteGranted, from});
    send(from, VoteReply{claim.term, true, true, suspect_});
    // Over a long distance, two replicas begin before they hear of each other. If both went on, each would vote for
    // itself, and the election would fail.
    const uint64_t group = options_.first_candidate;
    if (role() == Role::kPreCandidate && !CAIRN_PLANTED("candidates-do-not-yield") &&
        precedence(claim.last_term, claim.last_index, from, group) >
            precedence(log_.last_term(), log_.last_index(), self_, group))
      step_down("another candidate has precedence");
    return;
  }
  refuse_vote(from, claim, "stale log");
  lags(from);
  // The sender may have refused this candidate only because it noticed the loss of the leader a moment later. Neither
  // of the two would win before its next timeout.
  if (role() == Role::kPreCandidate && configuration().is_voter(from))
    send(from, VoteRequest{hard_.term.next(), log_.last_index(), log_.last_term(), incarnation_, true, false});
}

// To one candidate only. True: it has it, and may be told so once that is durable. False: it is refused. `fit`: as
// far as its log goes.
bool LeaderLog::give_term(NodeId from, const VoteRequest& claim, bool fit) {
  if (!hears_candidate(from, claim)) return false;
  if (claim.term > hard_.term) become_follower(claim.term, {});
  const bool same = hard_.voted_for == from && hard_.voted_incarnation == claim.incarnation;
  const bool free = hard_.voted_for.value == 0 && leader().value == 0;
  const bool taken = !same && !free && !CAIRN_PLANTED("vote-twice");
  if (taken || !fit) {
    refuse_vote(from, claim, taken ? "voted for another" : "stale log");
    return false;
  }
  if (!same) {
    hard_.voted_for = from;
    hard_.voted_incarnation = claim.incarnation;
    save_hard_state(true);
  }
  if (std::holds_alternative<Follower>(role_)) {
    election_deadline_ = may_campaign() ? std::max(silent_until_, now_ + election_wait()) : kNever;
  }
  event(Event::Kind::kVoteGranted, from, claim.last_index);
  return true;
}

void LeaderLog::on_vote_reply(NodeId from, const VoteReply& reply) {
  auto* candidate = std::get_if<Candidate>(&role_);
  const bool pre_grant = reply.pre && reply.granted;
  if (!pre_grant && reply.term > hard_.term) {
    become_follower(reply.term, {});
    return;
  }
  if (candidate == nullptr || reply.pre != candidate->pre) return;
  if (reply.granted && reply.term != (reply.pre ? hard_.term.next() : hard_.term)) return;
  if (!reply.granted && reply.term != hard_.term && !reply.pre) return;
  if (!configuration().is_voter(from)) return;
  if (reply.suspect && std::ranges::count(candidate->suspects, from) == 0) candidate->suspects.push_back(from);
  if (reply.suspect && !reply.pre && !candidate->unanimous) tries_unanimity_ = true;
  if (reply.granted && !reply.pre) show({Step::kVoteCounted, from});
  count_ballot(from, reply.granted ? Ballot::kYes : Ballot::kNo);
}

void LeaderLog::count_ballot(NodeId from, Ballot ballot) {
  auto* candidate = &std::get<Candidate>(role_);
  for (auto& [voter, known] : candidate->ballots) {
    if (voter != from) continue;
    if (known == Ballot::kYes) return;  // a vote is not taken back
    known = ballot;
    check_ballots();
    return;
  }
  candidate->ballots.emplace_back(from, ballot);
  check_ballots();
}

void LeaderLog::on_timeout_now(NodeId from, const TimeoutNow& message) {
  if (message.term < hard_.term) {
    send(from, VoteReply{hard_.term, false, false});  // an old leader that hands over learns that it is done
    return;
  }
  if (as_leader() || suspect_) return;
  if (message.term > hard_.term) become_follower(message.term, from);
  if (leader().value != 0 && leader() != from) return;
  if (now_ < silent_until_ || !may_campaign()) return;
  show({Step::kToldToCampaign, from});
  campaign(true);
}

// Leaving without a successor: the followers sleep as long as this node lives, so one of them must be woken.
void LeaderLog::hand_over() {
  std::vector<std::pair<LogIndex, NodeId>> order;
  for (const Member& member : configuration().voters) {
    const Progress* peer = as_leader() ? progress_of(member.node) : nullptr;
    if (member.node != self_)
      order.emplace_back(peer != nullptr && !peer->suspect ? peer->match : LogIndex{}, member.node);
  }
  std::stable_sort(order.begin(), order.end(), [](const auto& a, const auto& b) { return a.first > b.first; });
  handover_ = {};
  for (const auto& [match, node] : order) handover_.targets.push_back(node);
  send_handover();
}

void LeaderLog::send_handover() {
  if (handover_.targets.empty()) {
    handover_.at = kNever;
    return;
  }
  send(handover_.targets[handover_.next], TimeoutNow{hard_.term});
  handover_.next = (handover_.next + 1) % handover_.targets.size();
  handover_.at = now_ + options_.retry_interval;
}

}  // namespace cairn::consensus
