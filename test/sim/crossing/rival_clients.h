// After the trials of a life, clients meet on the same keys: SORT reads by a pattern what others write, long scripts
// run beside writers, and a token is repeated by other connections and users.
#pragma once

#include "test/sim/crossing/stage.h"

namespace cairn::sim::crossing {

// Every command ends without an error, and sees all or nothing of another. Requires: the keyspace has leaders.
void meet_rival_clients(Stage& stage);

}  // namespace cairn::sim::crossing
