// The planner's working state: the cluster as it will be once the orders planned so far complete. Internal to
// sharding/.
#pragma once

#include <string>
#include <unordered_map>
#include <vector>

#include "sharding/crowding.h"
#include "sharding/planner.h"
#include "sharding/ring_order.h"

namespace cairn::sharding {

// Thresholds of free disk space, in percent. The gaps between them keep ranges from moving back and forth.
inline constexpr uint64_t kRoomToGiveAway = 10;  // A node below this moves replicas to nodes above kRoomToRelieve.
inline constexpr uint64_t kRoomAfterMove = 15;   // A move must leave its target this much, unless it is a repair.
inline constexpr uint64_t kRoomToRelieve = 20;

struct PlanDraft {
  struct Range {
    const RangeCondition* is = nullptr;
    std::vector<NodeId> replicas;
    NodeId preferred;
    uint64_t weight = 1;  // What one replica adds to its node's weight for balancing.
    bool busy = false;
    bool on(NodeId node) const;
    // Whether the range may get an order that is not urgent.
    bool free() const { return !busy && is->led && is->healthy && !is->pinned; }
  };
  struct Node {
    const NodeCondition* is = nullptr;
    uint64_t weight = 0;
    uint32_t moves = 0;
    uint64_t replicas = 0, bytes = 0;  // The node's totals once the planned orders complete.
    int64_t incoming_bytes = 0;        // The bytes that move to this node, minus those that move away.
    std::vector<Range*> ranges;        // The ranges with a replica here before this plan.
    size_t looked_at = 0;              // the next search in `ranges` begins here
    bool stays() const { return is->role == NodeCondition::Role::kUp || is->role == NodeCondition::Role::kDrained; }
    bool takes() const { return is->role == NodeCondition::Role::kUp && is->takes_replicas; }
    // Whether `percent` of the node's disk stays free after it receives `more_bytes`.
    bool keeps_disk_percent_free(uint64_t percent, uint64_t more_bytes = 0) const;
  };

  PlanDraft(const ClusterFacts& facts, const PlannerOptions& settings);

  Node& node(NodeId id) { return nodes[places.at(id.value)]; }
  bool may_move(const Node& node) const { return node.moves < options.moves_per_node; }
  // How many replicas of the range, but for the one on `without`, share the zone and the machine of `node`.
  Crowding crowding(const Range& range, const Node& node, const Node* without);
  // Decides between equally crowded nodes, and lower is better. It is the node's weight, or its distance on the ring.
  uint64_t placement_cost(const Range& range, const Node& node);
  // Orders a replica move. A null `from` only adds a replica, and a null `to` only removes one.
  void move(Range& range, Node* from, Node* to, std::string reason);

  const PlannerOptions& options;
  const std::optional<Traffic> traffic;
  bool merges_down = false;  // The keyspace is on its way to few ranges, so it is no use to balance the present ones.
  std::vector<Node> nodes;
  std::vector<Range> ranges;
  std::unordered_map<uint64_t, size_t> places;  // Maps a node id to its index in `nodes`.
  size_t staying = 0;                           // The number of nodes that are neither leaving nor dead.
  uint64_t bytes_per_node = 0;                  // The mean data size of those nodes.
  std::vector<Order> orders;
  // How often the best target for a replica was already at its limit of concurrent moves.
  size_t busy_destinations = 0;
  std::vector<NodeId> gathering_nodes = {};  // See choose_gathering_nodes().
  RingOrder ring = {};
};

// The planning phases, in the order in which they run.
void plan_repairs(PlanDraft& draft);
void plan_moves_off_full_disks(PlanDraft& draft);
void plan_zones(PlanDraft& draft);
void plan_spread_over_machines(PlanDraft& draft);
void plan_ring_owners(PlanDraft& draft);  // With `ring_only`, it runs instead of the next four.
void plan_shapes(PlanDraft& draft);
void plan_moves_to_leader_locations(PlanDraft& draft);
void plan_weights(PlanDraft& draft);
void plan_ring(PlanDraft& draft);
void plan_leaders(PlanDraft& draft);

inline std::string node_text(NodeId node) { return "node " + std::to_string(node.value); }

}  // namespace cairn::sharding
