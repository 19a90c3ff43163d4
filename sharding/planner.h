// Where the replicas and leaders of a keyspace belong, and which of its ranges split or merge
// (docs/operating/placement.md). Pure: the same facts give the same orders.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "sharding/rebalancing.h"
#include "sharding/zone_quotas.h"

namespace cairn::sharding {

struct NodeCondition {
  enum class Role : uint8_t {
    kUp,
    kDrained,  // keeps its replicas, and gets no others
    kLeaving,
    kDead,  // Unreachable for so long that its replicas are replaced.
  };
  NodeId id;
  std::string zone = {};
  Role role = Role::kUp;
  bool takes_replicas = true;  // The node is reachable and has disk space.
  bool given_up = false;       // The node has been unable to take replicas for a while, so moves to it are cancelled.
  std::string machine = {};    // Empty: the node shares its machine with no other.
  uint64_t room_bytes = UINT64_MAX;  // What is left on its disk for more data.
  uint64_t disk_bytes = 0;           // The disk size that percentages of free space refer to, or 0 if unknown.
  bool may_lead = true;              // False: it is silent, drained, slow or out of space, or was so a moment ago.
  // The node's event loop is saturated, so it sheds the leaderships that it got for being near clients.
  bool loop_is_full = false;
  friend bool operator==(const NodeCondition&, const NodeCondition&) = default;
};

struct RangeCondition {
  RangeId id;
  uint32_t first_slot = 0, last_slot = 0;
  std::vector<NodeId> replicas = {};   // sorted
  std::vector<NodeId> moving_to = {};  // the replicas after the move that is under way; empty: none is
  NodeId preferred = {};
  bool busy = false;      // The range has an unfinished order, such as a move or split.
  bool led = true;        // A leader has reported on this range.
  bool healthy = true;    // That leader reports all replicas as healthy.
  bool pinned = false;    // An operator placed the range recently, so only repairs move it.
  bool may_merge = true;  // The range is old enough to be merged.
  uint64_t bytes = 0;
  uint64_t load = 0;          // commands a second
  uint32_t hot_split = 0;     // If the range has been overloaded for long, the slot that halves its load. Otherwise 0.
  bool was_split = false;     // Its last change of bounds was a split.
  bool merge_failed = false;  // A merge with its right neighbour has just been given up.
  // Most of its commands come through this node, and from this zone. Either is empty if there is none.
  NodeId clients_node = {};
  std::string clients_zone = {};
  std::vector<std::string> leader_zones = {};  // Its keyspace wants leaders there, in the order of preference.
  ZoneQuotas quotas = {};
  NodeId leader = {};  // The node that leads the range now, or 0 if that is not known.
};

// What the commands of a keyspace are like. A command *crosses* if it uses several slots or lists keys. The leader of a
// keyspace's only range runs it like any other. With more ranges it is a transaction, which costs about seven times as
// much.
struct Traffic {
  bool crosses = false;          // Cross-slot commands were seen within the settle time, so ranges may grow larger.
  bool split_is_costly = false;  // Cross-slot commands are so frequent that a split would lower throughput.
  bool mostly_crosses = false;   // Cross-slot commands are so frequent that ranges should merge.
  bool steady_writes = false;    // Writes come all the time, and fewer ranges would put more of them into one entry.
  uint64_t peak_load = 0;        // The most commands in one of the recent seconds.
  bool keeps_crossing = false;   // Cross-slot commands were frequent in nearly each of the last thirty seconds.
};

struct ClusterFacts {
  std::vector<NodeCondition> nodes;
  std::vector<RangeCondition> ranges;  // Sorted by slot.
  // If unset, splits and merges depend only on the size and load of each range.
  std::optional<Traffic> traffic = std::nullopt;
  // The node that should lead all ranges, because many commands span them. 0: leaders spread as usual.
  NodeId gathering_node = {};
};

struct PlannerOptions {
  Rebalancing policy = Rebalancing::kDynamic;
  uint32_t copies = 3;
  bool balance = true;  // If false, the planner only repairs, empties leaving nodes and enforces leader_zones.
  uint64_t split_bytes = uint64_t{1} << 30;
  uint64_t split_load = 20'000;
  uint32_t ranges_min = 16;       // The policy kDynamic never merges below this number of ranges.
  uint32_t ranges_per_node = 6;   // Used by the policy kProportional.
  uint32_t moves_per_node = 2;    // Limits the concurrent moves to and from one node.
  uint32_t reshapes_max = 4;      // Limits concurrent splits and merges.
  uint32_t leaders_max = 64;      // Limits the leader changes in one plan.
  uint32_t ranges_idle = 0;       // Ranges that are merely small merge no further than to this number.
  bool splits_up_to_min = false;  // A keyspace with fewer ranges than ranges_min splits.
  // The ranges keep their bounds, and each replica goes to the next node on the hash ring, however much that has.
  bool ring_only = false;
};

// The size above which a range of the policy kDynamic splits.
uint64_t size_limit(uint64_t split_bytes, const Traffic& traffic);
// Whether a keyspace of this size should merge into as few ranges as possible, because of its cross-slot commands.
bool belongs_together(uint64_t keyspace_bytes, uint64_t split_bytes, const Traffic& traffic);

struct Order {
  enum class Kind : uint8_t { kMove, kSplit, kMerge, kLead };
  Kind kind = Kind::kMove;
  RangeId range;
  std::vector<NodeId> nodes = {};  // kMove: all replicas afterwards. kLead: the preferred leader
  uint32_t slot = 0;               // For kSplit, the first slot of the right half.
  RangeId left = {};               // For kMerge, the left neighbour to merge with.
  std::string reason = {};
};

// Returns at most one new order per range. It plans as if the orders in progress had completed.
std::vector<Order> plan(const ClusterFacts& facts, const PlannerOptions& options);

}  // namespace cairn::sharding
