// How a ballot of Multi-Paxos holds its round and its proposer in one term.
#pragma once

#include <cstdint>
#include <string>

#include "base/types.h"

namespace cairn::consensus {

// A ballot is its round shifted by kRoundShift, plus twice the bits of its proposer's id that kProposerMask leaves.
inline constexpr unsigned kRoundShift = 17;
inline constexpr uint64_t kProposerMask = 0xFFFF;

// Returns a ballot as people read it: "3.2" is round 3 of node 2. A term before the first round is a plain number.
inline std::string ballot_text(Term ballot) {
  const uint64_t round = ballot.value >> kRoundShift;
  if (round == 0) return std::to_string(ballot.value);
  return std::to_string(round) + "." + std::to_string(ballot.value >> 1 & kProposerMask);
}

}  // namespace cairn::consensus
