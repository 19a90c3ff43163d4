// What the leader of the system range does next for the cluster: members and voters of the system range, the ranges of
// a new cluster, the format level, moves, splits and merges of ranges, the advertised slot map. Pure: facts in, at most
// one step out.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "server/cluster/planner/level_upgrade.h"
#include "server/cluster/planner/planner_facts.h"
#include "server/cluster/planner/quorum_loss_planner.h"
#include "server/cluster/planner/range_director.h"
#include "sharding/slot_map.h"

namespace cairn::server {

// Changes to rows of the system range, which are written atomically.
struct SystemRows {
  std::vector<std::pair<std::string, std::string>> rows;
  std::vector<std::string> events = {};   // Lines for the log of the node.
  std::vector<std::string> removed = {};  // The keys of the rows to delete.
};
using PlannedStep = std::variant<std::monostate, consensus::ChangeConfig, consensus::Transfer, SystemRows>;

class Planner {
 public:
  // Returns the next step, or std::monostate if there is nothing to do now. Call it again when that step is done, or
  // time has passed.
  PlannedStep plan_next_step(const PlannerFacts& facts);
  void record_order_completion(const Request& report) { director_.record_order_completion(report); }
  QuorumLossPlanner& recovery() { return recovery_; }
  LevelUpgrade& upgrade() { return upgrade_; }
  const LevelUpgrade& upgrade() const { return upgrade_; }
  // Encodes a change as rows of the system range, and adds the slot maps that follow from it.
  SystemRows encode_change_with_slot_maps(DirectoryChange change, const PlannerFacts& facts);

 private:
  std::optional<PlannedStep> plan_format_level_upgrade(const PlannerFacts& facts);
  std::optional<PlannedStep> plan_system_leader_transfer(const PlannerFacts& facts);
  std::map<NodeId, sharding::NodeFacts> update_node_serving_states(const PlannerFacts& facts);

  RangeDirector director_;
  QuorumLossPlanner recovery_;
  LevelUpgrade upgrade_;
  // Whether each node is up, reached by a quorum and has room on its disk, and since when that is so or not so.
  std::map<NodeId, std::pair<bool, Instant>> serving_;
  std::vector<uint64_t> mapped_;  // The inputs for which the slot map was last found to need no change.
  Instant transfer_at_ = 0;       // The leadership of the system range is not transferred again before this time.
};

}  // namespace cairn::server
