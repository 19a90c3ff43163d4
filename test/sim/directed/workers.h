// The directed life of workers that wait for queues in several ranges.
#pragma once

#include "test/sim/directed/spread_cluster.h"

namespace cairn::sim::directed {

void no_job_waits_beside_an_idle_worker(SpreadCluster& nodes);

}  // namespace cairn::sim::directed
