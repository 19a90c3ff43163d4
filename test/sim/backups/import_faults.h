// Imports that meet faults: the importer dies, or a node misses their start or their end.
#pragma once

#include "test/sim/backups/life.h"
#include "test/sim/harness/cluster.h"

namespace cairn::sim::backups {

// It empties the database first. Requires: its keyspace has leaders, and follows no import.
void play_abandoned_import(Cluster& cluster, uint32_t database, LifeReport& report);

// One link is cut, so that a node lags in the system range or in the range that gets the keys. Requires: the database
// has hash sharding and leaders, and follows no import.
void play_import_beside_lagging_node(Cluster& cluster, uint32_t database, LifeReport& report);

}  // namespace cairn::sim::backups
