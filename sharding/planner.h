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

namespace cairn::sharding {

struct NodeCondition {
  enum class Role : uint8_t {
    kUp,
    kDrained,  // keeps its replicas, and gets no others
    kLeaving,
    kDead,  // silent for too long
  };
  NodeId id;
  std::string zone = {};
  Role role = Role::kUp;
  bool takes_replicas = true;        // now: it answers, and has room
  bool given_up = false;             // it has not for a while, so moves to it are taken back
  std::string machine = {};          // Empty: the node shares its machine with no other.
  uint64_t room_bytes = UINT64_MAX;  // What is left on its disk for more data.
  uint64_t disk_bytes = 0;           // Shares of its disk refer to this. 0: the room is not known.
  bool may_lead = true;              // False: it is silent, drained, slow or out of space, or was so a moment ago.
  bool loop_is_full = false;         // It gives away the leaderships that clients have drawn to it.
  friend bool operator==(const NodeCondition&, const NodeCondition&) = default;
};

struct RangeCondition {
  RangeId id;
  uint32_t first_slot = 0, last_slot = 0;
  std::vector<NodeId> replicas = {};   // sorted
  std::vector<NodeId> moving_to = {};  // the replicas after the move that is under way; empty: none is
  NodeId preferred = {};
  bool busy = false;      // it has an order
  bool led = true;        // a leader has reported it
  bool healthy = true;    // and all its copies
  bool pinned = false;    // an operator has placed it lately: it moves for repairs only
  bool may_merge = true;  // it is old enough
  uint64_t bytes = 0;
  uint64_t load = 0;          // commands a second
  uint32_t hot_split = 0;     // it has been too busy for long, and this slot halves its load; 0: no
  bool was_split = false;     // Its last change of bounds was a split.
  bool merge_failed = false;  // A merge with its right neighbour has just been given up.
  // Most of its commands come through this node, and from this zone. Either is empty if there is none.
  NodeId clients_node = {};
  std::string clients_zone = {};
  std::vector<std::string> leader_zones = {};  // Its keyspace wants leaders there, in the order of preference.
};

// What the commands of a keyspace are like. A command *crosses* if it uses several slots or lists keys. The leader of a
// keyspace's only range runs it like any other. With more ranges it is a transaction, which costs about seven times as
// much.
struct Traffic {
  bool crosses = false;          // Commands have crossed within the settle time, so ranges may grow larger.
  bool split_is_costly = false;  // So many cross that a split would cost more than it gains.
  bool mostly_crosses = false;   // So many cross just now that the ranges should merge.
  bool steady_writes = false;    // Writes come all the time, and fewer ranges would put more of them into one entry.
  uint64_t peak_load = 0;        // The most commands in one of the recent seconds.
};

struct ClusterFacts {
  std::vector<NodeCondition> nodes;
  std::vector<RangeCondition> ranges;  // by slot
  // Without it only the size and the load of each range decide about splits and merges.
  std::optional<Traffic> traffic = std::nullopt;
};

struct PlannerOptions {
  Rebalancing policy = Rebalancing::kDynamic;
  uint32_t copies = 3;
  bool balance = true;  // false: repairs, leaving nodes and leader_zones only
  uint64_t split_bytes = uint64_t{1} << 30;
  uint64_t split_load = 20'000;
  uint32_t ranges_min = 16;       // kDynamic merges no further
  uint32_t ranges_per_node = 6;   // kProportional
  uint32_t moves_per_node = 2;    // to and from it, at once
  uint32_t reshapes_max = 4;      // splits and merges at once
  uint32_t leaders_max = 64;      // that one plan changes
  uint32_t ranges_idle = 0;       // Ranges that are merely small merge no further than to this number.
  bool splits_up_to_min = false;  // A keyspace with fewer ranges than ranges_min splits.
};

// The size above which a range of the policy kDynamic splits.
uint64_t size_limit(uint64_t split_bytes, const Traffic& traffic);
// True: the ranges of a keyspace of this size should merge as far as they may, because its commands cross.
bool belongs_together(uint64_t keyspace_bytes, uint64_t split_bytes, const Traffic& traffic);

struct Order {
  enum class Kind : uint8_t { kMove, kSplit, kMerge, kLead };
  Kind kind = Kind::kMove;
  RangeId range;
  std::vector<NodeId> nodes = {};  // kMove: all replicas afterwards. kLead: the preferred leader
  uint32_t slot = 0;               // kSplit: the first one of the right half
  RangeId left = {};               // kMerge: the neighbour
  std::string reason = {};
};

// At most one order for a range. Orders under way count as done.
std::vector<Order> plan(const ClusterFacts& facts, const PlannerOptions& options);

}  // namespace cairn::sharding
