#include "server/cluster/shard/shards.h"

#include <algorithm>

#include "server/replica/replica.h"
#include "storage/log/shared_log.h"

namespace cairn::server {

Shards::Shards(const std::vector<ShardEnvironment>& environments, ShardHost& host, const NodeState& state)
    : state_(state) {
  for (const ShardEnvironment& env : environments)
    shards_.push_back(std::make_unique<Shard>(shards_.size(), env, host, state, replicas_));
}

// It does not go by the directory: a node that joins reaches its peers before it has their rows.
void Shards::send_to_all(const std::string& frame) const {
  for (const auto& [id, report] : state_.liveness) {
    if (report.liveness.reachable) send(id, frame);
  }
}

std::vector<Replica*> Shards::attended() const {
  std::vector<Replica*> all;
  for (const auto& shard : shards_) std::ranges::copy(shard->ranges().attended(), std::back_inserter(all));
  return all;
}

bool Shards::leads_system() const {
  const Replica* replica = system_replica();
  return replica != nullptr && replica->leads();
}

bool Shards::hears_system_leader() const {
  const Replica* replica = system_replica();
  const NodeId leader = replica != nullptr ? replica->core().leader() : NodeId{};
  return leader.value != 0 && state_.reaches(leader);
}

bool Shards::has_room() const {
  return std::ranges::all_of(shards_, [](const auto& shard) { return shard->admission().has_room(); });
}

bool Shards::logs_have_room() const {
  return std::ranges::all_of(shards_, [](const auto& shard) { return shard->log().has_room(); });
}

bool Shards::logs_rest() const {
  return std::ranges::all_of(shards_, [](const auto& shard) { return shard->storage().log_rests(); });
}

}  // namespace cairn::server
