#include "consensus/convergent/replica_set.h"

#include <bit>
#include <utility>

#include "base/plant.h"

namespace cairn::consensus {

Quorum::Quorum(const ReplicaSet& replicas, uint32_t count, const std::function<bool(NodeId)>& near) {
  const auto share_of = [&](const std::vector<NodeId>& nodes) {
    Nodes all = 0, close = 0;
    for (const NodeId node : nodes) {
      all |= bit_of(replicas, node);
      if (near && near(node)) close |= bit_of(replicas, node);
    }
    const Nodes of = close != 0 ? close : all;
    const auto size = static_cast<uint32_t>(std::popcount(of));
    const uint32_t majority = CAIRN_PLANTED("quorum-too-small") ? std::max(size / 2, 1U) : size / 2 + 1;
    return Share{of, static_cast<int>(std::min(count == kMajority ? majority : count, size))};
  };
  shares_ = {share_of(replicas.present), share_of(replicas.next)};
}

Quorum Quorum::at_least(const ReplicaSet& replicas, uint32_t count, const std::function<bool(NodeId)>& is_local_node) {
  Quorum quorum(replicas, count, is_local_node);
  const Quorum wide(replicas, count);
  for (size_t i = 0; count != kMajority && i < quorum.shares_.size(); ++i) {
    Share& share = quorum.shares_.at(i);
    if (share.of != 0 && std::cmp_less(share.needed, count)) share = {wide.shares_.at(i).of, static_cast<int>(count)};
  }
  return quorum;
}

bool Quorum::is_satisfied_by(Nodes nodes) const {
  return std::ranges::all_of(shares_, [&](const Share& s) { return std::popcount(nodes & s.of) >= s.needed; });
}

bool Quorum::is_helped_by_adding(Nodes nodes, Nodes added_node) const {
  return std::ranges::any_of(shares_, [&](const Share& s) {
    return (added_node & s.of & ~nodes) != 0 && std::popcount(nodes & s.of) < s.needed;
  });
}

}  // namespace cairn::consensus
