#include "server/node/duties/client_origin_watch.h"

#include <algorithm>
#include <utility>

#include "server/node/data_plane/data_plane.h"
#include "server/node/duties/node_health_monitor.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
constexpr uint64_t kMissedPeriodsMax = 1000;
constexpr Duration kShortestTrial = 5 * kSecond;  // The leaders need a part of this time to move.

bool do_leaders_gather_on(const Directory& directory, KeyspaceId keyspace, NodeId node) {
  const auto found = directory.cluster()->gathered.find(keyspace);
  return found != directory.cluster()->gathered.end() && found->second == node;
}

bool has_several_zones(const Directory& directory) {
  const auto& nodes = directory.nodes();
  return std::ranges::any_of(nodes, [&](const auto& node) { return node.second.zone != nodes.begin()->second.zone; });
}
}  // namespace

bool ClientOriginWatch::is_follow_clients_enabled() const { return state_.options.follow_clients; }

// Returns the client location that was last reported for the range or its busiest parent. Without it the planner would
// spread the leaders after each failover, split and merge, and then move them back.
ClientPlace ClientOriginWatch::own_or_parent_client_location(const sharding::RangeDescriptor& shape) const {
  if (const auto own = facts_.find(shape.id); own != facts_.end()) return own->second.clients;
  const RangeFacts* busiest = nullptr;
  const auto consider = [&](RangeId parent) {
    const auto known = facts_.find(parent);
    if (known != facts_.end() && (busiest == nullptr || known->second.load > busiest->load)) busiest = &known->second;
  };
  for (const auto& [parent, serial] : shape.made_from) consider(parent);
  if (shape.made_from.empty() && shape.generation > 1) {  // After a split, the parent is the left neighbour.
    const sharding::RangeMap& map = data_plane_.ranges().map();
    const auto* left = is_ordered(shape.keyspace_id) ? map.span_below(shape.keyspace_id, shape.start_key)
                                                     : map.span_at(shape.keyspace_id, shape.first_slot - 1);
    if (left != nullptr) consider(left->range);
  }
  return busiest != nullptr ? busiest->clients : ClientPlace();
}

ClientOriginWatch::Watched ClientOriginWatch::start_watching(Replica& replica, Instant now) const {
  replica.load().origins() = {};
  ClientPlace place = own_or_parent_client_location(replica.shape());
  return {ClientOrigins(place.node, std::move(place.zone)), now};
}

// Takes the range's command counts since the last call. Clients that can be redirected with MOVED follow the leader, so
// they count for no node. All others count for the node that they are connected to.
ClientOrigins::Period ClientOriginWatch::take_command_counts_by_origin(Replica& replica) const {
  OriginCounts counts = std::exchange(replica.load().origins(), {});
  const Directory& directory = state_.directory;
  const bool has_map = is_default(replica.keyspace()) && !directory.whole();
  const RedirectMode redirect = has_map ? state_.options.redirect : RedirectMode::kNever;
  if (redirect == RedirectMode::kAlways) return {{}, counts.own + counts.own_by_map};
  if (redirect == RedirectMode::kNever) counts.own += std::exchange(counts.own_by_map, 0);
  if (counts.own != 0) counts.of_peer(state_.identity.node) += counts.own;
  const bool has_zones = !counts.peers.empty() && has_several_zones(directory);
  std::vector<ClientOrigins::Share> shares;
  for (const auto& [node, commands] : counts.peers) {
    const auto record = directory.nodes().find(node);
    if (record != directory.nodes().end()) shares.push_back({node, has_zones ? record->second.zone : "", commands});
  }
  return {std::move(shares), counts.own_by_map};
}

ClientPlace ClientOriginWatch::update_client_location(Replica& replica, Watched& watched, Instant now) const {
  if (!is_follow_clients_enabled() || replica.convergent()) {
    replica.load().origins() = {};
    watched = {ClientOrigins(), now};
    return {};
  }
  const Duration period = std::max<Duration>(state_.options.follow_clients_time / kOriginPeriods, 1);
  if (const uint64_t periods = (now - watched.period_began) / period; periods != 0) {
    // Idle ranges are sampled less often, so add an empty period for each one that was skipped.
    for (uint64_t missed = 1; missed < std::min(periods, kMissedPeriodsMax); ++missed)
      watched.origins.record_period_traffic({});
    watched.origins.record_period_traffic(take_command_counts_by_origin(replica));
    watched.period_began = now;
  }
  return {watched.origins.node(), watched.origins.zone()};
}

void ClientOriginWatch::update_overload_shedding_state(Instant now) {
  const std::optional<NodeFacts>& own = health_.own_facts();
  if (!is_follow_clients_enabled() || !own || !own->load) {
    relief_ = {};
    round_ = {};
    return;
  }
  const NodeId self = state_.identity.node;
  bool leads = false;
  uint64_t load = 0;
  for (const auto& [range, facts] : facts_) {
    const ClientPlace& clients = facts.clients;
    const bool is_near = clients.node == self || (!clients.zone.empty() && clients.zone == state_.options.zone);
    const sharding::RangeDescriptor* row = state_.directory.find_range(range);
    if (row == nullptr || (!is_near && !do_leaders_gather_on(state_.directory, row->keyspace_id, self))) continue;
    load += facts.load;
    leads = leads || facts.leader == self;
  }
  round_.load += load;
  ++round_.samples;
  const bool ends_early = now >= round_.began + kShortestTrial &&
                          relief_.has_trial_failed(round_.load / round_.samples) && relief_.has_trial_failed(load);
  if (round_.began != 0 && now < round_.began + state_.options.follow_clients_time && !ends_early) return;
  const LoadFacts& loop = *own->load;
  if (round_.began != 0 && loop.uptime_ms > round_.uptime_ms) {
    const auto busy_us = static_cast<double>(loop.busy_us - std::min(loop.busy_us, round_.busy_us));
    const bool yielded = relief_.yields();
    relief_.update_state_from_load_sample(
        {busy_us / 1000 / static_cast<double>(loop.uptime_ms - round_.uptime_ms), round_.load / round_.samples, leads});
    if (relief_.yields() != yielded && state_.directory.nodes().size() > 1) {
      loop_.note(LogLevel::kInfo, yielded ? "this node takes back the ranges that it handed over when it was overloaded"
                                          : "this node is overloaded, so it hands ranges to other nodes");
    }
  }
  round_ = {now, loop.uptime_ms, loop.busy_us};
}

}  // namespace cairn::server
