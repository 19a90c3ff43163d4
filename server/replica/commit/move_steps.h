// Chooses the next step by which the leader of a range moves its replicas to other nodes. Pure.
#pragma once

#include <optional>

#include "consensus/replicated_log.h"
#include "sharding/range_descriptor.h"

namespace cairn::server {

consensus::Configuration voters_only(const sharding::Members& members);

// New replicas first become learners. When they have caught up, one joint change makes them voters and removes the old
// ones. A leader that has to go hands over its leadership first. None: there is nothing to do now. Requires: `status`
// is that of a leader whose configuration is committed.
std::optional<consensus::Input> next_move_step(const consensus::Status& status, const sharding::Members& wanted,
                                               const consensus::LivenessView& nodes);

}  // namespace cairn::server
