// Decides whether the writes of a range wait for a snapshot. Pure.
#pragma once

#include <algorithm>
#include <vector>

#include "consensus/configuration.h"

namespace cairn::server {

// Whether no majority can accept entries until `receiver` has its snapshot. `can_follow(node)` says whether another
// node's replica accepts entries now.
template <class CanFollow>
bool majority_awaits_snapshot(const consensus::Configuration& members, NodeId receiver, const CanFollow& can_follow) {
  const auto awaits = [&](const std::vector<consensus::Member>& voters) {
    const auto helps = [&](const consensus::Member& voter) { return voter.node != receiver && can_follow(voter.node); };
    return std::ranges::count(voters, receiver, &consensus::Member::node) != 0 &&
           2 * std::ranges::count_if(voters, helps) <= std::ssize(voters);
  };
  return awaits(members.voters) || awaits(members.outgoing);
}

}  // namespace cairn::server
