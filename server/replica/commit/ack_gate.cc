#include "server/replica/commit/ack_gate.h"

#include <algorithm>
#include <functional>
#include <vector>

#include "base/plant.h"

namespace cairn::server {

Durability AckGate::required_durability(Consistency level, bool writes) const {
  Durability wanted = mode;
  if (level == Consistency::kStrong || level == Consistency::kQuorum) wanted = Durability::kQuorum;
  if (level == Consistency::kAll) wanted = Durability::kAll;
  if (level == Consistency::kOne && writes) wanted = Durability::kOwnDisk;
  return writes || is_weak(wanted) ? wanted : Durability::kQuorum;
}

Duration AckGate::ack_timeout(Durability durability) const {
  if (limit_ms != 0) return limit_ms * kMillisecond;
  return durability == Durability::kQuorum ? kNever : kUsualLimitMs * kMillisecond;
}

AckGate::Reach AckGate::reached_index_per_durability(const consensus::ReplicatedLog& core,
                                                     const std::map<NodeId, LogIndex>& in_memory) const {
  const LogIndex commit = core.commit_index(), own = std::max(commit, core.durable_on(core.leader()));
  LogIndex all = commit;
  std::vector<LogIndex> received;
  for (const consensus::Member& voter : core.configuration().voters) {
    const LogIndex durable = core.durable_on(voter.node);
    all = std::min(all, durable);
    if (mode != Durability::kSemiSync || voter.node == core.leader()) continue;
    const auto said = in_memory.find(voter.node);
    received.push_back(said == in_memory.end() ? durable : std::max(durable, said->second));
  }
  std::ranges::sort(received, std::greater());
  // A range with fewer followers, as in a cluster of one node, waits for those that it has.
  const size_t needed = CAIRN_PLANTED("semi-sync-alone") ? 0 : std::min<size_t>(followers, received.size());
  return {commit, all, needed == 0 ? own : std::min(own, received[needed - 1]), own, core.last_index()};
}

}  // namespace cairn::server
