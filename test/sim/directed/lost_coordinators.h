// Scenarios in which the coordinating node of a transaction or a snapshot loses its connection to one of the ranges.
#pragma once

#include "test/sim/directed/spread_cluster.h"

namespace cairn::sim::directed {

void decision_dies_with_its_leader(SpreadCluster& nodes);
void reader_loses_its_first_lock(SpreadCluster& nodes);
void decision_arrives_after_an_abort(SpreadCluster& nodes);
void coordinator_dies_after_its_decision(SpreadCluster& nodes);
void split_waits_for_an_intent(SpreadCluster& nodes);
void snapshot_loses_its_first_lock(SpreadCluster& nodes);

}  // namespace cairn::sim::directed
