// The directed lives of leaders that cannot commit, or cannot hand their range over.
#pragma once

#include "test/sim/directed/spread_cluster.h"

namespace cairn::sim::directed {

void pipeline_waits_through_a_failed_transfer(SpreadCluster& nodes);
void closed_client_meets_a_transfer_behind_a_slow_command(SpreadCluster& nodes);
void abandoned_write_ends_with_its_leader(SpreadCluster& nodes);
void pop_times_out_at_a_deposed_leader(SpreadCluster& nodes);
void follower_reads_what_a_transaction_has_seen(SpreadCluster& nodes);

}  // namespace cairn::sim::directed
