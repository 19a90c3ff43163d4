// Chooses the next step by which the leader of a range moves its replicas to other nodes. Pure.
#pragma once

#include <optional>

#include "consensus/replicated_log.h"
#include "sharding/range_descriptor.h"

namespace cairn::server {

consensus::Configuration voters_only(const sharding::Members& members);

// A leader that commits without a distant follower always has a round trip of entries on the way to it.
inline constexpr uint32_t kEntriesUnderWayMax = 1024;
// Whether the follower lacks at most `entries` of the leader's log, apart from those that are on their way.
bool is_nearly_caught_up(const consensus::PeerStatus& peer, LogIndex last, uint64_t entries);

// New replicas first become learners. When they have caught up, one joint change makes them voters and removes the old
// ones. A leader that has to go hands over its leadership first. None: there is nothing to do now. Requires: `status`
// is that of a leader whose configuration is committed.
std::optional<consensus::Input> next_move_step(const consensus::Status& status, const sharding::Members& wanted,
                                               const consensus::LivenessView& nodes);

}  // namespace cairn::server
