// The directed life of a cluster whose disks are so small that single writes can fill them.
#pragma once

#include "test/sim/directed/spread_cluster.h"

namespace cairn::sim::directed {

void use_small_disk_options(server::NodeOptions& options);
// After any sequence of writes, reads work, every deleting command works, and writes resume after the deletions.
void any_writes_on_small_disks(SpreadCluster& nodes);

}  // namespace cairn::sim::directed
