// Says how many replicas of a range must be able to store a write for it to commit. Pure.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "consensus/quorum_rule.h"

namespace cairn::server {

// Returns a majority of the voters, or the keyspace's write_quorum if that is larger.
constexpr size_t needed_copies(size_t voters, uint32_t accept_quorum) {
  return std::max(consensus::majority(voters), consensus::QuorumRule{.accept = accept_quorum}.of(voters));
}

}  // namespace cairn::server
