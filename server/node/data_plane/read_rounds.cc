#include "server/node/data_plane/read_rounds.h"

#include <algorithm>
#include <ranges>
#include <tuple>
#include <utility>

#include "base/plant.h"
#include "server/cluster/state/node_state.h"
#include "server/ranges/range_store.h"
#include "server/replica/leadership.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
// A peer is late if it takes this much longer than two of its shortest round trips.
constexpr Duration kWitnessPatience = 5 * kMillisecond;

Duration distance_to(const NodeState& node, NodeId peer) {
  const auto report = node.liveness.find(peer);
  return report != node.liveness.end() ? report->second.distance : 0;
}

void end_round(Replica& replica, uint64_t round) {
  if (Leadership* leadership = replica.leadership()) leadership->batches().round_done(round);
}
}  // namespace

void ReadRounds::confirm(Replica& leader, uint64_t round) {
  if (node_.level() < kWitnessLevel || !choose_peers(leader)) return leader.step(consensus::Read{round});
  Rounds& rounds = ranges_[leader.range()];
  if (rounds.term != leader.core().term()) rounds = {leader.core().term()};
  rounds.wanted = round;
  if (CAIRN_PLANTED("earlier-witness-confirms-round") && rounds.confirmed != 0) end_round(leader, round);
}

// False: all reachable peers together could not confirm the leader.
bool ReadRounds::choose_peers(const Replica& leader) {
  const consensus::ReplicatedLog& core = leader.core();
  if (core.configuration().joint()) return false;
  const NodeId self = node_.identity.node;
  candidates_.clear();
  for (const consensus::Member& voter : core.configuration().voters) {
    const consensus::PeerLiveness& link = node_.peer(voter.node);
    if (voter.node != self && link.reachable) candidates_.push_back({voter, link.incarnation, core.term()});
  }
  // Among equally near peers, each node begins with the next one after itself, which spreads the work.
  std::ranges::sort(candidates_, {}, [&](const consensus::Witness& candidate) {
    const NodeId peer = candidate.member.node;
    return std::tuple(distance_to(node_, peer) / kMillisecond, peer < self, peer);
  });
  size_t asked = 0;
  bool is_enough = false;
  while (asked < candidates_.size() && !is_enough) {
    consensus::Witness& candidate = candidates_[asked++];
    if (peers_[candidate.member.node].is_late) candidate.round = 0;
    is_enough = core.confirmed_round(std::span(candidates_).first(asked)) != 0;
  }
  for (consensus::Witness& candidate : candidates_) candidate.round = 1;
  if (asked == 0 || (!is_enough && core.confirmed_round(candidates_) == 0)) return false;
  for (const consensus::Witness& chosen : std::span(candidates_).first(asked)) {
    Peer& peer = peers_[chosen.member.node];
    peer.next.insert(leader.range());
    has_unsent_ = has_unsent_ || peer.due == kNever;
  }
  return true;
}

void ReadRounds::send_requests() {
  if (!std::exchange(has_unsent_, false)) return;
  for (auto& [id, peer] : peers_) {
    if (peer.due != kNever || peer.next.empty()) continue;
    peer.request.questions.clear();
    for (const RangeId range : std::exchange(peer.next, {})) {
      const auto rounds = ranges_.find(range);
      if (rounds != ranges_.end() && rounds->second.wanted > rounds->second.confirmed)
        peer.request.questions.push_back({range, rounds->second.term, rounds->second.wanted});
    }
    if (peer.request.questions.empty()) continue;
    peer.request.number = ++last_number_;
    peer.due = loop_.now() + kWitnessPatience + 2 * distance_to(node_, id);
    arm_timer(peer.due);
    sender_.send(id, peer.request.encode());
  }
}

void ReadRounds::answer_request(NodeId from, std::string_view frame) {
  const auto request = WitnessRequestFrame::decode(frame);
  if (!request) return;
  WitnessReplyFrame reply{request->number};
  reply.answers.reserve(request->questions.size());
  for (const WitnessQuestion& question : request->questions) {
    const Replica* replica = store_.ranges().find(question.range);
    const bool agrees = replica != nullptr && witnessed_term(*replica) == question.term;
    reply.answers.push_back({question, agrees ? replica->id() : ReplicaId{}});
  }
  sender_.send(from, reply.encode());
}

// An answer counts however late it is. A confirmation delivers replies, which may do anything to any replica.
void ReadRounds::take_reply(const PeerIdentity& from, std::string_view frame) {
  const auto reply = WitnessReplyFrame::decode(frame);
  const auto peer = peers_.find(from.node);
  if (!reply || peer == peers_.end()) return;
  if (peer->second.due != kNever && reply->number == peer->second.request.number) free_peer(peer->second, false);
  for (const auto& [question, replica] : reply->answers)
    count_answer(question, {{from.node, replica}, from.incarnation, question.term, question.round});
}

void ReadRounds::count_answer(const WitnessQuestion& question, const consensus::Witness& witness) {
  Rounds* rounds = find_unconfirmed(question);
  if (rounds == nullptr) return;
  Replica& leader = *store_.ranges().find(question.range);
  const auto known = std::ranges::find(rounds->witnesses, witness.member, &consensus::Witness::member);
  if (known != rounds->witnesses.end()) {
    if (witness.round >= known->round) *known = witness;
  } else if (witness.member.replica.value != 0) {
    std::erase_if(rounds->witnesses, [&](const auto& old) { return old.member.node == witness.member.node; });
    rounds->witnesses.push_back(witness);
  }
  const uint64_t confirmed = leader.core().confirmed_round(rounds->witnesses);
  if (confirmed > rounds->confirmed) end_round(leader, rounds->confirmed = confirmed);
  if (confirmed < question.round && !is_still_asked(question)) leave_to_core(question);
}

// Whether some peer has yet to answer, or to become overdue, for this round or a later one.
bool ReadRounds::is_still_asked(const WitnessQuestion& question) const {
  return std::ranges::any_of(peers_ | std::views::values, [&](const Peer& peer) {
    const std::vector<WitnessQuestion>& open = peer.request.questions;
    const auto asked = std::ranges::lower_bound(open, question.range, {}, &WitnessQuestion::range);
    return peer.next.contains(question.range) || (peer.due != kNever && asked != open.end() &&
                                                  asked->range == question.range && asked->round >= question.round);
  });
}

ReadRounds::Rounds* ReadRounds::find_unconfirmed(const WitnessQuestion& question) {
  const auto found = ranges_.find(question.range);
  if (found == ranges_.end() || store_.ranges().find(question.range) == nullptr) return nullptr;
  Rounds& rounds = found->second;
  return rounds.term == question.term && question.round > rounds.confirmed && question.round <= rounds.wanted ? &rounds
                                                                                                              : nullptr;
}

void ReadRounds::leave_to_core(const WitnessQuestion& question) {
  if (Rounds* rounds = find_unconfirmed(question))
    store_.ranges().find(question.range)->step(consensus::Read{rounds->wanted});
}

void ReadRounds::free_peer(Peer& peer, bool is_late) {
  peer.due = kNever;
  peer.is_late = is_late;
  has_unsent_ = has_unsent_ || !peer.next.empty();
}

void ReadRounds::arm_timer(Instant due) {
  if (due >= timer_at_) return;
  timer_at_ = due;
  loop_.run_after(due - std::min(due, loop_.now()), [this, due] {
    if (due == timer_at_) give_up_late_requests();
  });
}

void ReadRounds::give_up_late_requests() {
  timer_at_ = kNever;
  for (auto& [id, peer] : peers_) {
    if (loop_.now() < peer.due) {
      arm_timer(peer.due);
      continue;
    }
    free_peer(peer, true);
    for (const WitnessQuestion& question : std::exchange(peer.request.questions, {})) leave_to_core(question);
  }
}

}  // namespace cairn::server
