// The directed life in which the ranges have no majority for longer than a command waits for a leader.
#pragma once

#include "test/sim/directed/spread_cluster.h"

namespace cairn::sim::directed {

void outcomes_outlast_an_outage(SpreadCluster& nodes);

}  // namespace cairn::sim::directed
