#include "server/node/duties/readiness_check.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <ranges>
#include <utility>

#include "consensus/quorum_rule.h"
#include "server/node/data_plane/data_plane.h"
#include "server/node/duties/node_health_monitor.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr Duration kFirstLeadersAwaited = 5 * kSecond;

// A leader may be behind a broken link. Then the commands reach it through another node.
bool has_route_to_leader(const NodeState& state, const Replica& replica) {
  return state.reaches(replica.core().leader()) ||
         std::ranges::any_of(replica.core().configuration().voters, [&](const consensus::Member& voter) {
           return state.network.of(state.identity.node, voter.node) != Ailment::kNone;
         });
}

struct NodeCounts {
  size_t members = 0, reached = 0;
};

NodeCounts count_members_and_reachable(const NodeState& state) {
  NodeCounts counts;
  for (const auto& [id, record] : state.directory.nodes()) {
    counts.members += state.given_up(id) || record.membership == Membership::kLost ? 0 : 1;
    counts.reached += state.reaches(id) ? 1 : 0;
  }
  return counts;
}

// The clients of such a site probably reach no other, so they are served here or not at all.
bool is_in_isolated_site(const NodeState& state, const DataPlane& data_plane) {
  const NodeCounts nodes = count_members_and_reachable(state);
  return 2 * nodes.reached <= nodes.members && should_site_work_alone(state, data_plane);
}

// Whether enough replicas are within reach to answer a read at the default consistency level.
bool can_reach_read_quorum(const NodeState& state, const sharding::RangeDescriptor& range, size_t reached_nodes) {
  const auto reached = static_cast<size_t>(std::ranges::count_if(range.members | std::views::keys, [&](NodeId node) {
    return state.reaches(node) || state.network.of(state.identity.node, node) != Ailment::kNone;
  }));
  if (reached == 0) return false;
  const size_t replicas = range.members.size();
  if (!consensus::is_convergent(range.keyspace_id))
    return reached >= consensus::QuorumRule{range.accept_quorum, false}.of(replicas);
  const Replication& chosen = state.directory.keyspace(range.keyspace_id).replication;
  if (chosen.protocol == consensus::Protocol::kSites) return true;
  const size_t needed = chosen.read_quorum == 0 ? consensus::majority(replicas) : chosen.read_quorum;
  return (chosen.sloppy ? reached_nodes : reached) >= std::min(needed, replicas);
}

struct KeyspaceService {
  bool serves_some = false, serves_all = true;
};

// Whether serving this keyspace justifies reporting ready. A node in a minority assumes that the others run on the far
// side of a network partition. They cannot serve a range whose leader is on this side, but they can serve an eventually
// consistent keyspace.
bool is_reason_to_stay_ready(KeyspaceId keyspace, KeyspaceService service, NodeCounts nodes) {
  const bool reaches_half = 2 * nodes.reached >= nodes.members;
  if (consensus::is_convergent(keyspace)) return reaches_half && service.serves_all;
  return reaches_half ? service.serves_some : service.serves_all;
}

std::string unreached_nodes_text(const NodeState& state) {
  std::string text;
  const char* before = "; no answer comes from ";
  for (const auto& [id, record] : state.directory.nodes()) {
    if (state.reaches(id)) continue;
    text += fmt::format("{}node {} ({})", std::exchange(before, ", "), id.value, record.addresses.any_client());
  }
  return text;
}
}  // namespace

bool should_site_work_alone(const NodeState& state, const DataPlane& data_plane) {
  if (!can_site_work_alone(state)) return false;
  bool has_other_keys = false;
  for (const auto& [id, replica] : data_plane.replicas()) {
    if (id == kSystemRange || replica->tablet().row_sum().rows == 0) continue;
    if (consensus::protocol_of(replica->keyspace()) == consensus::Protocol::kSites) return true;
    has_other_keys = true;
  }
  return !has_other_keys;
}

void ReadinessCheck::tick(Instant now) {
  isolation_.update(now, is_in_isolated_site(state_, data_plane_));
  if (!awaits_leaders_) return;
  const size_t leaderless = count_leaderless_ranges();
  if (awaits_until_ == 0 || !why_startup_is_unfinished().empty() || !why_ranges_are_unserved().empty()) {
    awaits_until_ = now + kFirstLeadersAwaited;
  } else {
    awaits_leaders_ = leaderless > 0 && now < awaits_until_;
  }
}

std::string ReadinessCheck::obstacle() const {
  if (std::string why = why_not_ready_locally(); !why.empty()) return why;
  if (std::string why = why_ranges_are_unserved(); !why.empty()) return why;
  return awaits_leaders_ ? leaderless_text(count_leaderless_ranges()) : expired_certificate();
}

std::string ReadinessCheck::obstacle_to_any_range() const {
  if (std::string why = why_not_ready_locally(); !why.empty()) return why;
  return leaderless_text(count_leaderless_ranges());
}

// Certificates that were issued together expire together. The clients of the plain ports must not lose all nodes then.
std::string ReadinessCheck::expired_certificate() const {
  const auto has_good_certificates = [this](NodeId node) {
    const std::optional<TlsFacts> facts = health_.tls_status_of(node);
    return state_.reaches(node) && facts && !facts->certificate_ends;
  };
  if (!health_.tls_status_of(state_.identity.node).value_or(TlsFacts()).client_certificate_expired) return {};
  const bool has_plain_port = !state_.options.addresses.client.empty();
  if (has_plain_port && std::ranges::none_of(state_.directory.nodes() | std::views::keys, has_good_certificates))
    return {};
  return "the certificate of the TLS client port has expired";
}

std::string ReadinessCheck::why_startup_is_unfinished() const {
  if (state_.identity.node.value == 0) return "not joined yet";
  if (!state_.directory_loaded || !state_.directory.cluster()) return "the system range is not loaded yet";
  if (state_.directory.foreign()) return "the nodes of this copy have not found each other yet";
  if (state_.directory.ranges().empty()) return "the ranges are not created yet";
  for (const auto& [id, range] : state_.directory.ranges()) {
    const bool is_here = std::ranges::count(range.members | std::views::keys, state_.identity.node) != 0;
    if (is_here && range.is_first() && !data_plane_.replicas().contains(id))
      return fmt::format("range {} has no replica here yet", id.value);
  }
  return {};
}

// Returns a problem of this node alone. NetworkDiagnosis blames a node only while most nodes are healthy, so this never
// makes all nodes unready for a network fault.
std::string ReadinessCheck::why_not_ready_locally() const {
  if (state_.draining) return "draining";
  if (std::string why = why_startup_is_unfinished(); !why.empty()) return why;
  switch (isolation_.has_lasted() ? Ailment::kNone : state_.network.of(state_.identity.node)) {
    case Ailment::kSlow: return "this node keeps answering the others late";
    case Ailment::kBroken: return "this node is cut off from most others";
    case Ailment::kNone: break;
  }
  return data_plane_.user_store().has_missed_a_change() ? "this node has missed a change of the users" : "";
}

size_t ReadinessCheck::count_leaderless_ranges() const {
  return static_cast<size_t>(std::ranges::count_if(data_plane_.replicas(), [this](const auto& entry) {
    return !has_route_to_leader(state_, *entry.second) && data_plane_.ranges().is_replica_established(*entry.second);
  }));
}

// Only the ranges with clients' keys count, because those are served without the system range. On a healthy node the
// first range decides.
std::string ReadinessCheck::why_ranges_are_unserved() const {
  const NodeCounts nodes = count_members_and_reachable(state_);
  std::map<KeyspaceId, KeyspaceService> keyspaces;
  for (const auto& [id, range] : state_.directory.ranges()) {
    if (range.keyspace_id == kCursorKeyspace) continue;
    // An eventually consistent replica always leads its own log, so having a leader proves nothing for it.
    const auto local = data_plane_.replicas().find(id);
    const bool follows_leader = local != data_plane_.replicas().end() && !consensus::is_convergent(range.keyspace_id) &&
                                data_plane_.ranges().is_replica_established(*local->second);
    // With a large write quorum, a few replicas elect leaders that cannot commit.
    const bool counts_replicas = !follows_leader || range.accept_quorum != 0;
    const bool served = (!follows_leader || has_route_to_leader(state_, *local->second)) &&
                        (!counts_replicas || can_reach_read_quorum(state_, range, nodes.reached));
    if (served && 2 * nodes.reached > nodes.members) return {};
    KeyspaceService& service = keyspaces[range.keyspace_id];
    service.serves_some = service.serves_some || served;
    service.serves_all = service.serves_all && served;
  }
  for (const auto& [id, service] : keyspaces) {
    if (is_reason_to_stay_ready(id, service, nodes)) return {};
  }
  if (is_in_isolated_site(state_, data_plane_)) return {};
  if (const size_t leaderless = count_leaderless_ranges(); leaderless > 0) return leaderless_text(leaderless);
  return "this node reaches too few replicas" + unreached_nodes_text(state_);
}

std::string ReadinessCheck::leaderless_text(size_t leaderless) const {
  if (leaderless == 0) return {};
  return fmt::format("{} of the {} ranges here {} no leader{}", leaderless, data_plane_.replicas().size(),
                     leaderless == 1 ? "knows" : "know", unreached_nodes_text(state_));
}

}  // namespace cairn::server
