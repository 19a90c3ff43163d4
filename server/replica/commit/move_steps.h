// What the leader of a range does next to bring it to other nodes. Pure.
#pragma once

#include <optional>

#include "consensus/replicated_log.h"
#include "sharding/range_descriptor.h"

namespace cairn::server {

consensus::Configuration voters_only(const sharding::Members& members);

// New replicas become learners. When they have caught up, one joint change takes them in and the others out. A leader
// that has to go hands over first. None: wait. Requires: `status` is a leader's, and its configuration is committed.
std::optional<consensus::Input> next_move_step(const consensus::Status& status, const sharding::Members& wanted,
                                               const consensus::LivenessView& nodes);

}  // namespace cairn::server
