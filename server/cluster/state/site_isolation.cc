#include "server/cluster/state/site_isolation.h"

#include <algorithm>

#include "consensus/quorum_rule.h"
#include "server/cluster/state/node_state.h"

namespace cairn::server {
namespace {
constexpr Duration kIsolationConfirmedAfter = 3 * kSecond;

struct SiteCount {
  size_t members = 0, reached = 0;
};

template <class ByNode>
SiteCount count_in_own_site(const NodeState& state, const ByNode& nodes) {
  SiteCount count;
  for (const auto& entry : nodes) {
    const auto record = state.directory.nodes().find(entry.first);
    if (record == state.directory.nodes().end() || record->second.zone != state.options.zone) continue;
    ++count.members;
    // A peer that keeps answering late does not make a quorum that clients can use.
    const bool serves =
        entry.first == state.identity.node || (state.reaches(entry.first) && !state.liveness.at(entry.first).slow);
    count.reached += serves ? 1 : 0;
  }
  return count;
}

bool has_quorums_in_own_site(const NodeState& state, const sharding::RangeDescriptor& range) {
  const Replication& chosen = state.directory.keyspace(range.keyspace_id).replication;
  const SiteCount replicas = count_in_own_site(state, range.members);
  const size_t majority = consensus::majority(replicas.members);
  const size_t to_read = chosen.read_quorum == 0 ? majority : std::min<size_t>(chosen.read_quorum, replicas.members);
  const size_t to_write = chosen.write_quorum == 0 ? majority : chosen.write_quorum;
  return replicas.reached >= std::max(to_read, to_write);
}
}  // namespace

bool can_site_work_alone(const NodeState& state) {
  const Directory& directory = state.directory;
  if (!state.directory_loaded || directory.foreign() || state.options.zone.empty()) return false;
  // The others also ignore a node whose disk hangs.
  if (state.slow_disks.contains(state.identity.node) || state.full.own) return false;
  const SiteCount nodes = count_in_own_site(state, directory.nodes());
  if (2 * nodes.reached < nodes.members) return false;
  const auto is_served = [&](const auto& span) {
    return has_quorums_in_own_site(state, *directory.find_range(span.range));
  };
  return std::ranges::any_of(directory.keyspaces(), [&](const auto& keyspace) {
    return keyspace.second.replication.protocol == consensus::Protocol::kSites &&
           directory.range_map().covers(keyspace.first) &&
           std::ranges::all_of(directory.range_map().spans(keyspace.first), is_served);
  });
}

void SiteIsolation::update(Instant now, bool works_alone) {
  since_ = works_alone ? std::min(since_, now) : kNever;
  has_lasted_ = works_alone && now >= since_ + kIsolationConfirmedAfter;
}

}  // namespace cairn::server
