// The event "slow but healthy": nothing fails, so no client may get an error, and every client gets its turns.
#pragma once

#include "test/sim/crossing/meanwhile.h"

namespace cairn::sim::crossing {

// The nodes are far apart, and cluster.wait_for_leader is short. Other clients send pipelines that take longer than
// that, or they form a queue of more than a second at the key of the commands. Often a further client is blocked on two
// slots all the time, and then its range gets another leader.
std::optional<Happening> slow_down(const Scene& scene);

}  // namespace cairn::sim::crossing
