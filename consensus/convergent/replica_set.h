// Who has the replicas of a convergent range, and how many of them make a quorum. Pure.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <functional>
#include <vector>

#include "base/types.h"

namespace cairn::consensus {

struct ReplicaSet {
  std::vector<NodeId> present;  // sorted
  std::vector<NodeId> next;     // during a move: those after it. A quorum is then one of both
  std::vector<NodeId> all;      // of the two
  uint64_t epoch = 0;           // twice the serial of the newest order, and one more once that is carried out

  bool moving() const { return !next.empty(); }
  uint64_t first_epoch() const { return epoch - epoch % 2; }  // whose quorums meet those of this one
  static bool has(const std::vector<NodeId>& nodes, NodeId node) { return std::ranges::count(nodes, node) > 0; }
};

class Quorum {
 public:
  static constexpr uint32_t kMajority = 0, kAll = ~uint32_t{0};

  Quorum() = default;
  // `count` of the replicas, or all if there are fewer. With `near`: of those that it names, if it names any.
  Quorum(const ReplicaSet& replicas, uint32_t count, const std::function<bool(NodeId)>& near = {});
  // Never fewer than `count`. Where `near` names too few, it is one of all replicas.
  static Quorum at_least(const ReplicaSet& replicas, uint32_t count, const std::function<bool(NodeId)>& near = {});

  // A set of replicas has a bit for each place in ReplicaSet::all.
  using Nodes = uint32_t;
  bool met_by(Nodes nodes) const;
  bool can_be_met() const { return met_by(~Nodes{0}); }
  bool is_helped_by(Nodes nodes, Nodes one) const;  // `one` brings `nodes` closer to a quorum

 private:
  struct Share {
    Nodes of = 0;
    int needed = 0;
  };
  std::array<Share, 2> shares_;
};

inline Quorum::Nodes bit_of(const ReplicaSet& replicas, NodeId node) {
  const auto at = std::ranges::find(replicas.all, node);
  return at == replicas.all.end() ? 0 : Quorum::Nodes{1} << (at - replicas.all.begin());
}

}  // namespace cairn::consensus
