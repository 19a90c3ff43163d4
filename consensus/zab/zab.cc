#include "consensus/zab/zab.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/assert.h"
#include "base/plant.h"

namespace cairn::consensus {

void Zab::on_own_message(NodeId from, const Message& message) {
  if (const auto* m = std::get_if<NewEpoch>(&message)) return on_new_epoch(from, *m);
  if (const auto* m = std::get_if<AckEpoch>(&message)) return on_ack_epoch(from, *m);
  if (const auto* m = std::get_if<HistoryRequest>(&message)) return on_history_request(from, *m);
  if (const auto* m = std::get_if<History>(&message)) return merge_fetched_history(from, m->part);
  if (const auto* m = std::get_if<Commit>(&message)) return on_commit(from, *m);
}

void Zab::record_event_with_zxid(Step kind, NodeId node, LogIndex index) {
  const Term epoch = log_.term_at(index).value_or(Term{});
  uint64_t counter = index.value == 0 ? 0 : kUnknownCounter;
  if (epoch > log_.start_term()) counter = index.value - log_.last_at_most(index, epoch.prev()).next().value;
  show({.kind = kind, .node = node, .index = index, .first = epoch.value, .second = counter});
}

// ---- discovery ----

// Discovery could bring any candidate up to date, but electing one with the best history is faster. That would hide the
// injected discovery bugs, so they lift the restriction.
bool Zab::may_win(const VoteRequest& claim) const {
  return Raft::may_win(claim) || CAIRN_PLANTED("zab-keeps-own-history") || CAIRN_PLANTED("zab-history-in-part");
}

void Zab::ask_for_term(const VoteRequest& claim) {
  CAIRN_ASSERT(campaigns_in(claim.term));
  left_out_ = discovery_.holder;
  discovery_ = {self_, {claim.term, claim.last_index, claim.last_term, configuration().encode()}, std::nullopt};
  event(Event::Kind::kPhase, {}, claim.last_index, "discovery");
  record_event_with_zxid(Step::kDiscovery, {}, claim.last_index);
  send_to_voters(NewEpoch{claim});
}

// A follower accepts the epoch regardless of the candidate's history. From now on only the new leader changes its log.
void Zab::on_new_epoch(NodeId from, const NewEpoch& message) {
  const AckEpoch ack{message.claim.term, log_.last_index(), log_.last_term(), configuration().encode()};
  if (CAIRN_PLANTED("zab-epoch-not-accepted") && ack.term > hard_.term) return send(from, ack);
  if (CAIRN_PLANTED("zab-epoch-given-twice") && ack.term == hard_.term) return send_gated(from, ack);
  if (!give_term(from, message.claim, true)) return;
  record_event_with_zxid(Step::kEpochAccepted, from, ack.last_index);
  CAIRN_PLANTED("zab-epoch-before-sync") ? send(from, ack) : send_gated(from, ack);
}

void Zab::on_ack_epoch(NodeId from, const AckEpoch& ack) {
  if (!campaigns_in(ack.term) || discovery_.fetched || from == left_out_ || !configuration().is_voter(from)) return;
  const AckEpoch& best = discovery_.best;
  if (std::pair(ack.last_term, ack.last_index) > std::pair(best.last_term, best.last_index)) {
    discovery_ = {from, ack, std::nullopt};
  }
  show({Step::kEpochCounted, from});
  count_ballot(from, Ballot::kYes);
}

void Zab::elected() {
  CAIRN_ASSERT_MSG(campaigns_in(hard_.term), "only a candidate ends discovery");
  if (discovery_.fetched) return;
  if (discovery_.holder == self_ || CAIRN_PLANTED("zab-keeps-own-history")) return begin_synchronization_as_leader();
  // This quorum is not valid for a history with different voters. Step down, so that the node with that history wins
  // the next election.
  if (discovery_.best.configuration != configuration().encode()) return step_down("a better history has other voters");
  discovery_.fetched = commit_;
  event(Event::Kind::kPhase, discovery_.holder, discovery_.best.last_index, "discovery: takes over a better history");
  send(discovery_.holder, HistoryRequest{hard_.term, commit_});
}

void Zab::on_history_request(NodeId from, const HistoryRequest& request) {
  if (request.term != hard_.term || hard_.voted_for != from || state_lost_) return;
  if (request.after >= log_.last_index() || request.after.next() < log_.held_from()) return;
  AppendRequest part{hard_.term, request.after, *log_.term_at(request.after), {}, 0, {}};
  uint64_t bytes = 0;
  for (LogIndex i = request.after.next(); i <= log_.last_index() && bytes < options_.message_bytes_max; i = i.next()) {
    bytes += sizeof(Entry) + part.entries.emplace_back(log_.at(i)).payload.size();
  }
  send(from, History{std::move(part)});
}

// Overwriting local entries is safe, because the best history in a quorum contains all committed entries.
void Zab::merge_fetched_history(NodeId from, const AppendRequest& part) {
  if (!campaigns_in(part.term) || from != discovery_.holder || discovery_.fetched != part.prev_index) return;
  if (part.entries.empty() || !well_formed(part) || log_.term_at(part.prev_index) != part.prev_term) return;
  if (CAIRN_PLANTED("zab-history-in-part")) {
    merge(part.entries.front());
    return begin_synchronization_as_leader();
  }
  for (const Entry& entry : part.entries) merge(entry);
  const LogIndex fetched = part.entries.back().index;
  CAIRN_ASSERT_MSG(fetched <= std::max(commit_, log_.last_index()), "the log lacks a part of the better history");
  discovery_.fetched = fetched;
  if (fetched >= discovery_.best.last_index) {
    record_event_with_zxid(Step::kBetterHistory, from, fetched);
    return begin_synchronization_as_leader();
  }
  election_deadline_ = now_ + election_wait();
  send(from, HistoryRequest{hard_.term, fetched});
}

// ---- synchronization and broadcast ----

// The no-op is NEWLEADER. The probes that go with it bring each follower a DIFF, TRUNC or SNAP.
void Zab::begin_synchronization_as_leader() {
  event(Event::Kind::kPhase, {}, log_.last_index(), "synchronization");
  record_event_with_zxid(Step::kSynchronization, {}, log_.last_index());
  discovery_ = {};
  become_leader();
}

void Zab::leader_committed(LogIndex previous_commit) {
  CAIRN_ASSERT(as_leader() && previous_commit < commit_);
  const Leader& lead = *as_leader();
  if (previous_commit < lead.noop) {
    event(Event::Kind::kPhase, {}, commit_,
          "broadcast, from zxid " + std::to_string(hard_.term.value) + ":" +
              std::to_string(commit_.value - lead.noop.value));
    record_event_with_zxid(Step::kBroadcast, {}, commit_);
  }
  // Under load, skip the COMMIT message, because the next proposal carries the commit index.
  const Instant previous = std::exchange(committed_at_, now_);
  if (previous_commit >= lead.noop && now_ > previous && now_ < previous + options_.commit_notice_delay) return;
  for (const Progress& peer : lead.peers) {
    if (peer.state == Progress::State::kReplicate) send(peer.member.node, Commit{hard_.term, commit_});
  }
}

// A COMMIT may arrive before its proposal. Commit only up to an entry of the leader's epoch, which proves that the logs
// match up to there.
void Zab::on_commit(NodeId from, const Commit& commit) {
  if (commit.term != hard_.term || leader() != from) return;
  const LogIndex index = std::min(commit.index, log_.last_index());
  if (log_.term_at(index) == commit.term) follow_commit(index);
}

}  // namespace cairn::consensus
