#include "server/coordination/cut/replica_coverage.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/cluster/state/directory.h"

namespace cairn::server {
namespace {

bool overlaps_quorums_in_every_site(const sharding::RangeDescriptor& range, const std::vector<NodeId>& holders,
                                    const Directory& directory, bool and_every_majority) {
  const Replication& chosen = directory.keyspace(range.keyspace_id).replication;
  // For each site: the number of replicas, and how many of them have no snapshot.
  std::map<std::string_view, std::pair<size_t, size_t>> sites;
  for (const auto& [node, replica] : range.members) {
    const bool by_site = chosen.protocol == consensus::Protocol::kSites && directory.nodes().contains(node);
    auto& [members, missing] = sites[by_site ? std::string_view(directory.nodes().at(node).zone) : ""];
    ++members;
    missing += std::ranges::count(holders, node) == 0 ? 1 : 0;
  }
  return std::ranges::all_of(sites, [&](const auto& site) {
    const auto [members, missing] = site.second;
    const size_t majority = members / 2 + 1;
    const size_t quorum = chosen.write_quorum != 0 ? std::min<size_t>(chosen.write_quorum, members) : majority;
    return missing < (and_every_majority ? std::min(quorum, majority) : quorum);
  });
}

bool can_do_without_other_replicas(const sharding::RangeDescriptor& range, const std::vector<NodeId>& answering,
                                   const Directory& directory) {
  return !takes_minority_writes(directory, range.keyspace_id) &&
         overlaps_quorums_in_every_site(range, answering, directory, true);
}

}  // namespace

bool takes_minority_writes(const Directory& directory, KeyspaceId keyspace) {
  if (!consensus::is_convergent(keyspace)) return false;
  const Replication& chosen = directory.keyspace(keyspace).replication;
  const std::optional<ClusterRecord>& cluster = directory.cluster();
  return chosen.sloppy || chosen.write_quorum == 1 || (cluster && cluster->minority_writes.contains(keyspace));
}

bool is_majority_of(const sharding::RangeDescriptor& range, const std::vector<NodeId>& nodes) {
  const auto is_among = [&](const auto& member) { return std::ranges::count(nodes, member.first) != 0; };
  return 2 * static_cast<size_t>(std::ranges::count_if(range.members, is_among)) > range.members.size();
}

bool overlaps_every_write_quorum(const sharding::RangeDescriptor& range, const std::vector<NodeId>& nodes,
                                 const Directory& directory) {
  return overlaps_quorums_in_every_site(range, nodes, directory, false);
}

std::vector<NodeId> indispensable_absent_members(const sharding::RangeDescriptor& range,
                                                 const std::vector<NodeId>& answering, const Directory& directory) {
  std::vector<NodeId> absent;
  if (can_do_without_other_replicas(range, answering, directory)) return absent;
  for (const auto& [node, replica] : range.members) {
    if (std::ranges::count(answering, node) == 0) absent.push_back(node);
  }
  return absent;
}

Result<void> check_replicas_for_replacement(const sharding::RangeDescriptor& range,
                                            const std::vector<NodeId>& answering, const Directory& directory) {
  if (!consensus::is_convergent(range.keyspace_id)) {
    if (is_majority_of(range, answering)) return {};
    return Error{ErrorCode::kUnavailable,
                 fmt::format("too few replicas of range {} of the keyspace {} answer", range.id.value, range.keyspace)};
  }
  if (can_do_without_other_replicas(range, answering, directory)) return {};
  for (const auto* members : {&range.members, &range.joining}) {
    for (const auto& [node, replica] : *members) {
      if (std::ranges::count(answering, node) != 0) continue;
      return Error{ErrorCode::kUnavailable,
                   fmt::format("node {0} does not answer, and its replica of the eventually consistent keyspace {1} "
                               "may have acknowledged writes that no other replica has. Bring the node back, or give "
                               "up those writes with `cairnd node decommission {0}`, which may need a new node first",
                               node.value, range.keyspace)};
    }
  }
  return {};
}

}  // namespace cairn::server
