// Tells whether a leaderless write fits on the disks of a quorum (docs/design/storage.md, "Admission").
#pragma once

#include "consensus/convergent/replica_set.h"
#include "server/ranges/convergent/convergent_range_table.h"

namespace cairn::server {

struct NodeState;

bool fits_on_every_peer(const NodeState& node, uint64_t bytes);  // A quick check for the usual case.
// Whether the replicas that would refuse a row of this size are so many that no quorum could store it.
bool is_too_large_for_quorum(const NodeState& node, const ConvergentRange& range, const consensus::Quorum& quorum,
                             uint64_t bytes);

}  // namespace cairn::server
