// The storage engine's part of the metrics page.
#pragma once

#include "server/admin/metrics_text.h"
#include "server/cluster/node_admin.h"

namespace cairn::server {

// Of the whole node.
void add_storage_metrics(MetricsText& page, const NodeAdmin& node, const Footprint& used);
// Of one shard. `strategy`: that of the default keyspace.
void add_store_metrics(MetricsText& page, const ShardFacts& shard, storage::StrategyKind strategy);

}  // namespace cairn::server
