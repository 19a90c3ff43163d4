// What must hold for one replica of a log after every step, under Raft, Multi-Paxos and ZAB.
#pragma once

#include "consensus/replicated_log.h"

namespace cairn::consensus {

// Returns the first broken invariant, or null. Only committed entries are applied, terms never fall along the log, and
// a leader sends each follower only what lies behind its match. Of the terms it sees those of Status::last_terms.
const char* check_invariants(const Status& status);

}  // namespace cairn::consensus
