#include "server/replica/commit/move_steps.h"

#include <algorithm>
#include <iterator>

namespace cairn::server {
namespace {
constexpr uint64_t kCaughtUpWithin = 128;  // A learner counts as caught up when it lags by at most this many entries.
}  // namespace

consensus::Configuration voters_only(const sharding::Members& members) {
  consensus::Configuration configuration;
  for (const auto& [node, replica] : members) configuration.voters.push_back({node, replica});
  return configuration;
}

bool is_nearly_caught_up(const consensus::PeerStatus& peer, LogIndex last, uint64_t entries) {
  const uint64_t under_way = peer.probing || peer.next <= peer.match ? 0 : peer.next.value - peer.match.value - 1;
  return peer.match.value + std::min<uint64_t>(under_way, kEntriesUnderWayMax) + entries >= last.value;
}

std::optional<consensus::Input> next_move_step(const consensus::Status& status, const sharding::Members& wanted,
                                               const consensus::LivenessView& nodes) {
  const consensus::Configuration& present = status.configuration;
  const consensus::Configuration goal = voters_only(wanted);
  if (present.joint() || present == goal) return std::nullopt;
  std::vector<consensus::Member> learners = goal.voters;
  std::erase_if(learners, [&](const consensus::Member& member) { return present.is_voter(member.node); });
  if (learners != present.learners) return consensus::ChangeConfig{present.voters, learners};

  const auto caught_up = [&](const consensus::Member& member) {
    const auto peer = std::ranges::find(status.peers, member, &consensus::PeerStatus::member);
    if (peer == status.peers.end()) return member.node == status.leader;
    return nodes.peer(member.node).reachable && !peer->snapshotting && !peer->probing && !peer->suspect &&
           peer->match.value != 0 && is_nearly_caught_up(*peer, status.last_index, kCaughtUpWithin);
  };
  const auto ready = static_cast<size_t>(std::ranges::count_if(goal.voters, caught_up));
  if (!std::ranges::all_of(learners, caught_up) || 2 * ready <= goal.voters.size()) return std::nullopt;
  if (!goal.is_voter(status.leader)) {
    for (const consensus::Member& member : goal.voters) {
      if (present.is_voter(member.node) && caught_up(member)) return consensus::Transfer{member.node};
    }
    // Promote the learners first, so that one can take over. A leader that removed itself would not learn the outcome
    // of its last writes.
    std::vector<consensus::Member> both;
    std::ranges::merge(present.voters, learners, std::back_inserter(both));
    return consensus::ChangeConfig{both, {}};
  }
  return consensus::ChangeConfig{goal.voters, {}};
}

}  // namespace cairn::server
