// A plan while it is made: the cluster as it will be after the orders so far. Internal to sharding/.
#pragma once

#include <string>
#include <unordered_map>
#include <vector>

#include "sharding/crowding.h"
#include "sharding/planner.h"

namespace cairn::sharding {

// These are percent of a node's disk. They lie apart, so that no range moves back.
inline constexpr uint64_t kRoomToGiveAway = 10;  // A node with less gives ranges to those with kRoomToRelieve.
inline constexpr uint64_t kRoomAfterMove = 15;   // Only a repair leaves its target less.
inline constexpr uint64_t kRoomToRelieve = 20;

struct PlanDraft {
  struct Range {
    const RangeCondition* is = nullptr;
    std::vector<NodeId> replicas;
    NodeId preferred;
    uint64_t weight = 1;  // of one replica
    bool busy = false;
    bool on(NodeId node) const;
    bool free() const { return !busy && is->led && is->healthy && !is->pinned; }  // for orders that may wait
  };
  struct Node {
    const NodeCondition* is = nullptr;
    uint64_t weight = 0;
    uint32_t moves = 0;
    uint64_t replicas = 0, bytes = 0;  // What it has after the orders so far.
    int64_t incoming_bytes = 0;        // Moves bring so much more than they take away.
    std::vector<Range*> ranges;        // before this plan
    size_t looked_at = 0;              // the next search in `ranges` begins here
    bool stays() const { return is->role == NodeCondition::Role::kUp || is->role == NodeCondition::Role::kDrained; }
    bool takes() const { return is->role == NodeCondition::Role::kUp && is->takes_replicas; }
    // Whether so many percent of its disk are still room once it has `bytes` more.
    bool keeps_room(uint64_t percent, uint64_t more_bytes = 0) const;
  };

  PlanDraft(const ClusterFacts& facts, const PlannerOptions& settings);

  Node& node(NodeId id) { return nodes[places.at(id.value)]; }
  bool may_move(const Node& node) const { return node.moves < options.moves_per_node; }
  // How many replicas of the range, but for the one on `without`, share the zone and the machine of `node`.
  Crowding crowding(const Range& range, const Node& node, const Node* without);
  // Either node may be null: a copy is added, or dropped.
  void move(Range& range, Node* from, Node* to, std::string reason);

  const PlannerOptions& options;
  const std::optional<Traffic> traffic;
  bool merges_down = false;  // The keyspace is on its way to few ranges, so it is no use to balance the present ones.
  std::vector<Node> nodes;
  std::vector<Range> ranges;
  std::unordered_map<uint64_t, size_t> places;  // in `nodes`, by id
  size_t staying = 0;                           // nodes
  uint64_t bytes_per_node = 0;                  // The mean of what the staying nodes have.
  std::vector<Order> orders;
  size_t busy_destinations = 0;  // How often the best node for a copy had no move to spare.
};

// The duties, in their order.
void plan_repairs(PlanDraft& draft);
void plan_room(PlanDraft& draft);
void plan_zones(PlanDraft& draft);
void plan_machines(PlanDraft& draft);
void plan_shapes(PlanDraft& draft);
void plan_copies_for_leaders(PlanDraft& draft);
void plan_weights(PlanDraft& draft);
void plan_ring(PlanDraft& draft);
void plan_leaders(PlanDraft& draft);

inline std::string node_text(NodeId node) { return "node " + std::to_string(node.value); }

}  // namespace cairn::sharding
