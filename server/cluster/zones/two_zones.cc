#include "server/cluster/zones/two_zones.h"

#include <algorithm>

#include "consensus/quorum_rule.h"
#include "server/cluster/state/directory.h"
#include "server/cluster/state/primary_zone.h"

namespace cairn::server {

TwoZones::TwoZones(const Directory& directory, bool has_zoneless_node) : directory_(directory) {
  if (has_zoneless_node) return;
  for (const auto& [id, record] : directory.nodes()) {
    if (!record.leaves() && !record.zone.empty()) zones_.insert(record.zone);
  }
  const auto is_third_domain = [&](const auto& node) {
    const auto is_held = [&](const auto& range) { return range.second.replica_on(node.first).value != 0; };
    return !node.second.leaves() && node.second.zone.empty() && std::ranges::any_of(directory.ranges(), is_held);
  };
  if (zones_.size() != 2 || std::ranges::any_of(directory.nodes(), is_third_domain)) zones_.clear();
}

// A leader of the previous release would move the replicas back, so nothing is inherited while one may run.
std::vector<std::string> TwoZones::inherited_zones() const {
  std::vector<std::string> stored = stored_primary_zones(directory_);
  if (!stored.empty() || zones_.empty() || directory_.level() < kPrimaryZoneLevel) return stored;
  return directory_.keyspace().leader_zones;
}

std::vector<std::string> TwoZones::leader_zones(KeyspaceId keyspace) const {
  const KeyspaceRecord& record = directory_.keyspace(keyspace);
  const bool follows_default = keyspace == kCursorKeyspace && record.leader_zones.empty() && !zones_.empty();
  if (!is_default(keyspace) && !follows_default) return leader_zones_of(record);
  std::vector<std::string> stored = stored_primary_zones(directory_);
  return stored.empty() ? directory_.keyspace().leader_zones : stored;
}

// A keyspace that was restored from another cluster may name only zones that no node has. If it had no primary zone
// for that, the loss of the standby would stop it.
std::vector<std::string> TwoZones::leader_zones_of(const KeyspaceRecord& record) const {
  const auto is_named = [&](const auto& node) {
    return std::ranges::count(record.leader_zones, node.second.zone) != 0;
  };
  if (is_convergent(record.replication.protocol) || std::ranges::any_of(directory_.nodes(), is_named))
    return record.leader_zones;
  std::vector<std::string> inherited = inherited_zones();
  return inherited.empty() ? record.leader_zones : inherited;
}

std::vector<std::string> TwoZones::zones_to_copy_from(KeyspaceId source) const {
  if (is_default(source) && !inherited_zones().empty()) return {};
  return directory_.keyspace(source).leader_zones;
}

sharding::ZoneQuotas TwoZones::quotas(KeyspaceId keyspace) const {
  if (zones_.empty()) return {};
  return quotas(leader_zones(keyspace), directory_.replication_factor(keyspace),
                directory_.keyspace(keyspace).replication.write_quorum);
}

sharding::ZoneQuotas TwoZones::quotas(const std::vector<std::string>& leader_zones, uint32_t replicas,
                                      uint32_t accept_quorum) const {
  const auto primary =
      std::ranges::find_if(leader_zones, [&](const std::string& zone) { return zones_.contains(zone); });
  if (primary == leader_zones.end() || replicas < 2) return {};
  const size_t half = (replicas + 1) / 2;
  const size_t to_accept = consensus::QuorumRule{accept_quorum, false}.of(replicas);
  const size_t to_elect = consensus::QuorumRule{accept_quorum, true}.of(replicas);
  // A primary that commits alone must also elect alone, which takes more than a majority with a small write quorum.
  const bool is_synchronous = to_accept > half;
  const auto in_primary = static_cast<uint32_t>(is_synchronous ? half : std::max(to_accept, to_elect));
  const std::string_view standby = *primary == *zones_.begin() ? *zones_.rbegin() : *zones_.begin();
  return {*primary, std::string(standby), in_primary, replicas - in_primary, is_synchronous};
}

bool TwoZones::is_in(NodeId node, std::string_view zone) const {
  const auto record = directory_.nodes().find(node);
  return record != directory_.nodes().end() && record->second.zone == zone;
}

size_t TwoZones::count_in(const std::vector<NodeId>& nodes, std::string_view zone) const {
  return static_cast<size_t>(std::ranges::count_if(nodes, [&](NodeId node) { return is_in(node, zone); }));
}

}  // namespace cairn::server
