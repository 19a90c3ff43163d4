// The directed lives of scripts that run in the background.
#pragma once

#include "test/sim/directed/spread_cluster.h"

namespace cairn::sim::directed {

void script_across_ranges_is_killed(SpreadCluster& nodes);
void scripts_wait_for_a_thread(SpreadCluster& nodes);
void commands_during_a_write_hold(SpreadCluster& nodes);
void workers_close_during_a_long_write_hold(SpreadCluster& nodes);
void script_across_ranges_expires_at_once(SpreadCluster& nodes);
void eviction_during_a_write_hold(SpreadCluster& nodes);
void pop_times_out_behind_a_script(SpreadCluster& nodes);
void script_overtakes_staged_chunks(SpreadCluster& nodes);
void script_overtakes_staged_bulk_rows(SpreadCluster& nodes);

}  // namespace cairn::sim::directed
