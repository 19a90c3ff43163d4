// The storage engine's part of the metrics page.
#pragma once

#include "server/admin/metrics_text.h"
#include "server/node/node_admin.h"

namespace cairn::server {

// Adds the storage metrics of the whole node.
void add_storage_metrics(MetricsText& page, const NodeAdmin& node, const Footprint& used);
// Adds the storage metrics of this node. `strategy` is the compaction strategy of the default keyspace.
void add_store_metrics(MetricsText& page, const DataPlaneFacts& facts, storage::StrategyKind strategy);

}  // namespace cairn::server
