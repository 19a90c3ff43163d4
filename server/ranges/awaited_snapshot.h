// Decides whether the writes of a range wait for a snapshot. Pure.
#pragma once

#include <algorithm>
#include <vector>

#include "consensus/configuration.h"

namespace cairn::server {

// `can_follow` says of a node whether its copy takes entries now. The copy of `receiver` never does.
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
