// Quorum arithmetic: majorities and joint majorities (Raft paper, section 6). Pure templates over a value per
// node.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <limits>
#include <vector>

#include "base/plant.h"
#include "base/types.h"
#include "consensus/configuration.h"
#include "consensus/quorum_rule.h"

namespace cairn::consensus {

// The largest number that a majority of `voters` reaches: the majority-th largest of value(node). No voters:
// no limit.
template <class Value>
uint64_t majority_value(const std::vector<Member>& voters, Value&& value, QuorumRule rule = {}) {
  const size_t n = voters.size();
  if (n == 0) return std::numeric_limits<uint64_t>::max();
  std::array<uint64_t, 9> few;
  std::vector<uint64_t> many;
  uint64_t* values = few.data();
  if (n > few.size()) {
    many.resize(n);
    values = many.data();
  }
  for (size_t i = 0; i < n; ++i) {  // insertion sort, descending: groups are small
    const uint64_t v = value(voters[i].node);
    size_t k = i;
    for (; k > 0 && values[k - 1] < v; --k) values[k] = values[k - 1];
    values[k] = v;
  }
  return values[rule.of(n) - 1];
}

// The same for the configuration in force: while it is joint, both majorities must reach the number.
template <class Value>
uint64_t quorum_value(const Configuration& configuration, Value&& value, QuorumRule rule = {}) {
  const uint64_t incoming = majority_value(configuration.voters, value, rule);
  if (!configuration.joint() || CAIRN_PLANTED("joint-one-majority")) return incoming;
  return std::min(incoming, majority_value(configuration.outgoing, value, rule));
}

enum class Ballot : uint8_t { kNone, kYes, kNo };
enum class VoteResult : uint8_t { kPending, kWon, kLost };

// vote(node) -> Ballot. Lost: the missing ballots could not make a quorum any more.
template <class Vote>
VoteResult tally(const Configuration& configuration, Vote&& vote, QuorumRule rule = {}) {
  if (configuration.voters.empty()) return VoteResult::kLost;
  // 2 = yes, 1 = not heard, 0 = no: a quorum at 2 has won, a quorum below 1 cannot win.
  const auto worth = [&](NodeId node) -> uint64_t {
    switch (vote(node)) {
      case Ballot::kYes: return 2;
      case Ballot::kNone: return 1;
      case Ballot::kNo: return 0;
    }
    return 0;
  };
  const uint64_t level = quorum_value(configuration, worth, rule);
  return level == 2 ? VoteResult::kWon : level == 1 ? VoteResult::kPending : VoteResult::kLost;
}

// Counts an election in which every voter must answer. Only those for which abstains(node) is true may refuse, and the
// others must still be a quorum.
template <class Vote, class Abstains>
VoteResult tally_unanimous(const Configuration& configuration, const Vote& vote, const Abstains& abstains,
                           QuorumRule rule) {
  VoteResult result = tally(configuration, vote, rule);
  for (const Member& member : configuration.members()) {
    if (!configuration.is_voter(member.node)) continue;
    if (vote(member.node) == Ballot::kNo && !abstains(member.node)) return VoteResult::kLost;
    if (vote(member.node) == Ballot::kNone && result == VoteResult::kWon) result = VoteResult::kPending;
  }
  return result;
}

}  // namespace cairn::consensus
