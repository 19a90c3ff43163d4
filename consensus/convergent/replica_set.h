// The nodes that replicate an eventually consistent range, and the quorums among them.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <functional>
#include <vector>

#include "base/types.h"

namespace cairn::consensus {

struct ReplicaSet {
  std::vector<NodeId> present;  // The current replicas, sorted.
  std::vector<NodeId> next;     // The replicas after the running move, if any. A move needs a quorum in both sets.
  std::vector<NodeId> all;      // The union of `present` and `next`.
  uint64_t epoch = 0;           // Twice the serial number of the latest placement order, plus one once it is complete.

  bool moving() const { return !next.empty(); }
  // Returns the oldest epoch whose quorums intersect those of the current epoch.
  uint64_t first_epoch() const { return epoch - epoch % 2; }
  static bool has(const std::vector<NodeId>& nodes, NodeId node) { return std::ranges::count(nodes, node) > 0; }
};

class Quorum {
 public:
  static constexpr uint32_t kMajority = 0, kAll = ~uint32_t{0};

  Quorum() = default;
  // Requires `count` replicas, or all if there are fewer. If `near` selects any replicas, only those count.
  Quorum(const ReplicaSet& replicas, uint32_t count, const std::function<bool(NodeId)>& near = {});
  // Like the constructor, but never requires fewer than `count`. If `is_local_node` selects too few, all replicas
  // count.
  static Quorum at_least(const ReplicaSet& replicas, uint32_t count,
                         const std::function<bool(NodeId)>& is_local_node = {});

  // A set of replicas has a bit for each place in ReplicaSet::all.
  using Nodes = uint32_t;
  bool is_satisfied_by(Nodes nodes) const;
  bool can_be_met() const { return is_satisfied_by(~Nodes{0}); }
  bool is_helped_by_adding(Nodes nodes, Nodes added_node) const;  // `added_node` brings `nodes` closer to a quorum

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
