// What the leader of group 0 does next for the cluster: members and voters of group 0, the ranges of a new cluster, the
// level, orders for ranges, the advertised slot map. Pure: facts in, at most one step out.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "server/cluster/planner/planner_facts.h"
#include "server/cluster/planner/range_director.h"
#include "server/cluster/planner/recovery.h"
#include "sharding/slot_map.h"

namespace cairn::server {

// Rows of the system range, written as one.
struct SystemRows {
  std::vector<std::pair<std::string, std::string>> rows;
  std::vector<std::string> events = {};   // for the log of the node
  std::vector<std::string> removed = {};  // keys
};
using PlannedStep = std::variant<std::monostate, consensus::ChangeConfig, consensus::Transfer, SystemRows>;

class Planner {
 public:
  // std::monostate: nothing to do now. Ask again when the step before is done, or time has passed.
  PlannedStep next(const PlannerFacts& facts);
  void carried_out(const Request& report) { director_.carried_out(report); }
  Recovery& recovery() { return recovery_; }
  // With the slot map that goes with them.
  SystemRows rows_of(DirectoryChange change, const PlannerFacts& facts);

 private:
  std::optional<PlannedStep> higher_level(const PlannerFacts& facts);
  std::optional<PlannedStep> other_leader(const PlannerFacts& facts);
  std::map<NodeId, sharding::NodeFacts> node_states(const PlannerFacts& facts);

  RangeDirector director_;
  Recovery recovery_;
  std::map<NodeId, std::pair<bool, Instant>> serving_;  // reached by a quorum and with room on its disk, since when
  std::vector<uint64_t> mapped_;                        // all that the slot map was last found right for
  std::pair<Term, uint32_t> readable_;                  // the level that all members can read, as seen in this term
  Instant readable_since_ = 0;
  Instant transfer_at_ = 0;  // not before
};

}  // namespace cairn::server
