// The directed lives in which a subscriber whose connection stays open must get every acknowledged message.
#pragma once

#include "test/sim/directed/spread_cluster.h"

namespace cairn::sim::directed {

void planned_changes_lose_no_message(SpreadCluster& nodes);
void faults_close_subscribers_that_miss(SpreadCluster& nodes);
void failover_spares_other_subscribers(SpreadCluster& nodes);

}  // namespace cairn::sim::directed
