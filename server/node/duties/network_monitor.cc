#include "server/node/duties/network_monitor.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/cluster/zones/slow_link.h"
#include "server/node/data_plane/data_plane.h"
#include "server/node/duties/link_driver.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
// How long a slow node is treated as dead. All nodes detect it at nearly the same time, so this is enough for its
// leases to expire and for an election.
constexpr Duration kShunFor = 1500 * kMillisecond;
constexpr Duration kShunPause = 10 * kSecond;

std::vector<NodeId> filter_current_members(std::vector<NodeId> nodes, const NodeState& state) {
  std::erase_if(nodes, [&](NodeId node) { return !state.directory.nodes().contains(node) || state.given_up(node); });
  std::ranges::sort(nodes);
  return nodes;
}

bool is_other_current_member(const NodeRecord& record, const NodeState& state) {
  return record.id != state.identity.node && !state.given_up(record.id) && record.membership != Membership::kLost;
}

bool has_peers(const NodeState& state) {
  return std::ranges::any_of(state.directory.nodes(),
                             [&](const auto& node) { return is_other_current_member(node.second, state); });
}

// Whether all peers have reported their links. Being reachable is not enough, because a peer's first frame may lack
// that report.
bool all_peers_reported_links(const NodeState& state) {
  return std::ranges::all_of(state.directory.nodes(), [&](const auto& node) {
    if (!is_other_current_member(node.second, state)) return true;
    const auto report = state.liveness.find(node.first);
    return report != state.liveness.end() && report->second.findings && !report->second.reachable.empty();
  });
}
}  // namespace

void NetworkMonitor::tick(Instant now) {
  if (!links_) return;
  // Only reports of peers can clear a node's slow state, so the sole survivor of a recovery has to reset it.
  if (!has_peers(state_)) state_.network = {};
  state_.network.update_faults_and_probations(now,
                                              without_slowness_between_zones(collect_link_reports(), state_.directory),
                                              state_.options.failures.probation_time);
  if (!state_.directory.ranges().empty())
    state_.network.track_initial_link_reports(now, state_.identity.node,
                                              state_.network.briefed() || all_peers_reported_links(state_));
  log_and_shun_slow_nodes(now);
  log_faulty_links_and_reroute();
}

std::map<NodeId, LinkView> NetworkMonitor::collect_link_reports() const {
  const NodeId self = state_.identity.node;
  std::map<NodeId, LinkView> views;
  LinkView own{.life = state_.identity.incarnation, .reaches = {}, .slow = {}};
  for (const auto& [node, report] : state_.liveness) {
    if (report.liveness.reachable) own.reaches.push_back(node);
    if (report.slow) own.slow.push_back(node);
    // A stalled node counts as dead here. The status reports it separately.
    if (!report.heard() || report.stands_still || filter_current_members({node}, state_).empty()) continue;
    views[node] = {report.liveness.incarnation, filter_current_members(report.reachable, state_),
                   filter_current_members(report.findings ? report.findings->slow : std::vector<NodeId>(), state_),
                   report.findings && report.findings->on_probation};
  }
  views[self] = {own.life, filter_current_members(std::move(own.reaches), state_),
                 filter_current_members(std::move(own.slow), state_)};
  return views;
}

void NetworkMonitor::log_and_shun_slow_nodes(Instant now) {
  std::erase_if(slow_nodes_, [&](const auto& entry) {
    const Ailment ailment = state_.network.of(entry.first);
    if (ailment == Ailment::kNone)
      loop_.note(LogLevel::kInfo, fmt::format("node {} no longer counts as slow", entry.first.value));
    return ailment != Ailment::kSlow;
  });
  for (const auto& [node, ailment] : state_.network.faulty_nodes()) {
    if (ailment != Ailment::kSlow) continue;
    const bool first = slow_nodes_.try_emplace(node, 0).second;
    if (first)
      loop_.note(LogLevel::kWarn, fmt::format("node {} keeps answering late: other nodes lead its ranges", node.value));
    if (state_.liveness.contains(node)) treat_slow_leader_as_dead(now, node, first);
  }
}

void NetworkMonitor::log_faulty_links_and_reroute() {
  const NodeId self = state_.identity.node;
  const auto before = std::exchange(faulty_links_, state_.network.faulty_links());
  for (const auto& [link, ailment] : faulty_links_) {
    const auto known = before.find(link);
    if (known == before.end()) {
      loop_.note(LogLevel::kWarn, fmt::format("the link between node {} and node {} is {}", link.first.value,
                                              link.second.value, ailment == Ailment::kSlow ? "slow" : "broken"));
    }
    // The commands that wait in the queue of a slow link take the relay.
    const bool turned_slow = ailment == Ailment::kSlow && (known == before.end() || known->second != ailment);
    if (!turned_slow || (link.first != self && link.second != self)) continue;
    data_plane_.peer_lost(link.first == self ? link.second : link.first);
  }
}

// Whether the node leads a range in which most voters are healthy and could do without it.
bool NetworkMonitor::is_replaceable_leader(NodeId node) const {
  const auto is_well = [&](const consensus::Member& voter) {
    return state_.reaches(voter.node) && state_.network.of(voter.node) == Ailment::kNone;
  };
  return std::ranges::any_of(data_plane_.replicas(), [&](const auto& entry) {
    const consensus::ReplicatedLog& core = entry.second->core();
    const std::vector<consensus::Member>& voters = core.configuration().voters;
    return core.leader() == node && 2 * std::ranges::count_if(voters, is_well) > std::ssize(voters);
  });
}

// A transfer of leadership would have to pass the slow link, behind all that waits there. So the others treat the node
// as dead for a moment, and elect. Afterwards it counts again as a follower, in case another node fails.
void NetworkMonitor::treat_slow_leader_as_dead(Instant now, NodeId node, bool newly_slow) {
  Instant& shun_at = slow_nodes_.at(node);
  if (state_.network.of(state_.identity.node) != Ailment::kNone || now < shun_at) return;
  shun_at = now + kShunPause;
  // The first time, also ignore a node that leads nothing here, to reroute the commands that wait for it. Do not if it
  // leads only ranges that need it for their majority.
  const auto is_led_by_it = [node](const auto& entry) { return entry.second->core().leader() == node; };
  if (is_replaceable_leader(node) || (newly_slow && std::ranges::none_of(data_plane_.replicas(), is_led_by_it)))
    links_->shun(node, kShunFor);
}

}  // namespace cairn::server
