#include "server/cluster/state/shard_part.h"

#include "server/cluster/state/node_state.h"
#include "server/cluster/state/shard_metrics.h"

namespace cairn::server {

KeyspaceMetrics& ShardPart::counters_of(RangeId range) const {
  const sharding::RangeDescriptor* row = range == kSystemRange ? nullptr : node_.directory.find_range(range);
  return row != nullptr ? counters_.keyspaces.of(row->keyspace_id) : counters_.of_no_keyspace;
}

}  // namespace cairn::server
