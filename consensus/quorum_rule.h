// How many voters a group needs.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace cairn::consensus {

inline constexpr size_t majority(size_t voters) { return voters / 2 + 1; }

// How many voters make a quorum. Flexible Paxos (Howard, Malkhi, Spiegelman 2016): it is enough that every quorum that
// elects meets every quorum that accepts. Neither is a single voter, so groups of three have majorities.
struct QuorumRule {
  uint32_t accept = 0;  // voters that accept an entry; 0: a majority
  bool electing = false;
  constexpr size_t of(size_t voters) const {
    if (accept == 0 || voters < 4) return majority(voters);
    const size_t accepting = std::clamp<size_t>(accept, 2, voters - 1);
    return electing ? voters - accepting + 1 : accepting;
  }
};

// Whether `present` of a group's voters are enough both to elect a leader and to accept its entries.
constexpr bool can_elect_and_accept(size_t present, size_t voters, uint32_t accept = 0) {
  return present >= std::max(QuorumRule{accept, false}.of(voters), QuorumRule{accept, true}.of(voters));
}

}  // namespace cairn::consensus
