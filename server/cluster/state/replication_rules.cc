#include "server/cluster/state/replication_rules.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "server/cluster/state/directory.h"

namespace cairn::server {
namespace {
using consensus::Protocol;

std::string check_single_leader_settings(const Replication& chosen, uint32_t replication_factor) {
  if (chosen.sloppy || chosen.siblings || chosen.read_quorum != 0)
    return "read_quorum, sloppy_quorum and siblings need the consensus quorum or sites";
  if (chosen.write_quorum != 0 && chosen.protocol != Protocol::kMultiPaxos)
    return fmt::format("{} commits with a majority, so it takes no write_quorum", to_string(chosen.protocol));
  if (chosen.write_quorum != 0 && (chosen.write_quorum < 2 || chosen.write_quorum >= replication_factor))
    return "the write_quorum of multipaxos is at least 2, and below the replication_factor";
  if (chosen.gate && chosen.gate->mode == Durability::kSemiSync && chosen.gate->followers >= replication_factor)
    return fmt::format("semi-sync waits for {} followers, and a range has only {}", chosen.gate->followers,
                       replication_factor - 1);
  return {};
}

std::string check_leaderless_settings(const KeyspaceRecord& record, uint32_t replication_factor,
                                      const Directory& directory) {
  const Replication& chosen = record.replication;
  if (chosen.gate && *chosen.gate != AckGate())
    return "a durability needs one leader; here write_quorum says how many disks have a write";
  if (std::max(chosen.read_quorum, chosen.write_quorum) > replication_factor)
    return fmt::format("read_quorum and write_quorum are at most the replication_factor, {}", replication_factor);
  if (chosen.protocol != Protocol::kSites) return {};
  if (chosen.sloppy) return "sloppy_quorum needs the consensus quorum";
  if (const size_t sites = count_sites(directory); replication_factor < sites)
    return fmt::format("each of the {} sites needs a replica, and the replication_factor is {}", sites,
                       replication_factor);
  return {};
}
}  // namespace

size_t count_sites(const Directory& directory) {
  std::set<std::string_view> sites;
  for (const auto& [id, node] : directory.nodes()) {
    if (!node.leaves()) sites.insert(node.zone);
  }
  return sites.size();
}

std::string check_ranges_min_setting(const KeyspaceRecord& record, bool whole) {
  if (record.ranges_min == 0) return {};
  if (whole) return "a keyspace with the sharding whole has one range";
  const Protocol protocol = record.replication.protocol;
  if (!is_convergent(protocol)) return {};
  return fmt::format("the ranges of {} keep their bounds, so it has no ranges_min", to_string(protocol));
}

std::string check_leader_zones_setting(const KeyspaceRecord& record) {
  constexpr size_t kZonesMax = 7, kZoneBytesMax = 255;  // A range has at most seven replicas.
  const std::vector<std::string>& zones = record.leader_zones;
  if (zones.empty()) return {};
  const Protocol protocol = record.replication.protocol;
  if (is_convergent(protocol))
    return fmt::format("the ranges of {} have no leader, so it has no leader_zones", to_string(protocol));
  if (zones.size() > kZonesMax) return fmt::format("leader_zones names at most {} zones", kZonesMax);
  for (const std::string& zone : zones) {
    if (zone.empty() || zone.size() > kZoneBytesMax)
      return fmt::format("a zone of leader_zones has 1 to {} bytes", kZoneBytesMax);
    if (std::ranges::count(zones, zone) > 1)
      return fmt::format("leader_zones names the zone {} twice", sharding::quoted(zone));
  }
  return {};
}

sharding::Rebalancing default_rebalancing(const KeyspaceRecord& record) {
  const bool can_split = record.sharding != Sharding::kWhole && !is_convergent(record.replication.protocol);
  return can_split ? sharding::Rebalancing::kDynamic : sharding::Rebalancing::kFixed;
}

bool is_placed_by_ring_only(const KeyspaceRecord& record) {
  return is_convergent(record.replication.protocol) && record.rebalancing == sharding::Rebalancing::kProportional;
}

std::string check_protocol_suits_placement(const KeyspaceRecord& record) {
  if (!is_convergent(record.replication.protocol)) return {};
  if (record.sharding == Sharding::kRange || record.sharding == Sharding::kCompound)
    return "the consensus quorum and sites need the sharding hash or whole, because no replica is sure to have all "
           "keys "
           "of an interval";
  if (record.rebalancing == sharding::Rebalancing::kDynamic)
    return "the ranges of quorum and sites keep their bounds, because their replicas share no log that could order a "
           "split; choose the rebalancing fixed or proportional";
  return {};
}

std::string check_keyspace_replication(const KeyspaceRecord& record, const Directory& directory) {
  const Replication& chosen = record.replication;
  if (chosen == Replication()) return {};
  if (!directory.is_loaded()) return "this node does not have the cluster's metadata yet";
  if (std::string why = check_protocol_suits_placement(record); !why.empty()) return why;
  const uint32_t copies =
      record.replication_factor != 0 ? record.replication_factor : directory.cluster()->replication_factor;
  std::string objection = is_convergent(chosen.protocol) ? check_leaderless_settings(record, copies, directory)
                                                         : check_single_leader_settings(chosen, copies);
  const auto nodes = std::ranges::count_if(directory.nodes(), [](const auto& node) { return !node.second.leaves(); });
  if (objection.empty() && std::cmp_greater(chosen.write_quorum, nodes))
    return fmt::format("a write_quorum of {} needs as many nodes, and the cluster has {}", chosen.write_quorum, nodes);
  return objection;
}

}  // namespace cairn::server
