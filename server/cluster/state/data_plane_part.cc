#include "server/cluster/state/data_plane_part.h"

#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"

namespace cairn::server {

KeyspaceMetrics& DataPlanePart::keyspace_counters_for_range(RangeId range) const {
  const sharding::RangeDescriptor* row = range == kSystemRange ? nullptr : node_.directory.find_range(range);
  return row != nullptr ? counters_.keyspaces.of(row->keyspace_id) : counters_.of_no_keyspace;
}

}  // namespace cairn::server
