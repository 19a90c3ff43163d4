// The directed lives of transactions whose coordinating node loses its connection to one of their ranges.
#pragma once

#include "test/sim/directed/spread_cluster.h"

namespace cairn::sim::directed {

void decision_dies_with_its_leader(SpreadCluster& nodes);
void reader_loses_its_first_lock(SpreadCluster& nodes);

}  // namespace cairn::sim::directed
