// What the leader of group 0 does next for the cluster: members and voters of group 0, the ranges of a new cluster, the
// advertised slot map. Pure: facts in, at most one step out.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/types.h"
#include "consensus/replicated_log.h"
#include "server/cluster/directory.h"
#include "sharding/placement.h"
#include "sharding/slot_map.h"

namespace cairn::server {

// Another node, as it looks from here.
struct PlannedNode {
  bool reachable = false;
  bool leaving = false;          // it is being stopped in order
  bool has_room = true;          // false: its disk is full
  std::vector<NodeId> hears;     // whom it reaches itself
  uint32_t level = kFirstLevel;  // that its build can read
};

struct PlannerFacts {
  NodeId self;
  Instant now = 0;
  const Directory* directory = nullptr;
  const consensus::Status* group0 = nullptr;
  // Of a node that was told to create a cluster: what to write about the cluster and about itself.
  std::optional<std::pair<ClusterRecord, NodeRecord>> founding;
  std::map<NodeId, PlannedNode> nodes;  // this one among them, with `has_room` and `level` alone
  std::map<RangeId, NodeId> leaders;    // as far as they are known here
  Duration upgrade_delay = 0;
};

// Rows of the system range, written as one.
struct SystemRows {
  std::vector<std::pair<std::string, std::string>> rows;
  std::string event;  // for the log of the node; empty: nothing to say
};
using PlannedStep = std::variant<std::monostate, consensus::ChangeConfig, SystemRows>;

class Planner {
 public:
  // std::monostate: nothing to do now. Ask again when the step before is done, or time has passed.
  PlannedStep next(const PlannerFacts& facts);

 private:
  std::optional<PlannedStep> higher_level(const PlannerFacts& facts);
  PlannedStep new_slot_map(const PlannerFacts& facts);

  std::map<NodeId, std::pair<bool, Instant>> serving_;  // reached by a quorum and with room on its disk, since when
  std::vector<sharding::PlacedRange> placed_;           // the last placement that was computed
  std::vector<NodeId> placed_on_;
  std::pair<Term, uint32_t> readable_;  // the level that all members can read, as seen in this term
  Instant readable_since_ = 0;
};

}  // namespace cairn::server
