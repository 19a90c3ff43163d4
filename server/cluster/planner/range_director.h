// How the leader of group 0 keeps the ranges in shape: it records what they have carried out, gives the orders that
// sharding/planner.h plans, and lets nodes go that are empty. Pure. What it remembers may be lost at any time.
#pragma once

#include <map>
#include <tuple>
#include <vector>

#include "server/cluster/planner/planner_facts.h"
#include "server/cluster/wire/requests.h"
#include "sharding/planner.h"

namespace cairn::server {

class RangeEdits;

class RangeDirector {
 public:
  void carried_out(const Request& report);
  DirectoryChange next(const PlannerFacts& facts);  // empty: nothing to do now

 private:
  struct Progress {
    uint64_t serial = 0;
    Instant since = kNever;
    std::map<NodeId, storage::AppliedPosition> done;  // by who has said so
  };
  // A merge stops its two ranges for a moment. So after one has failed, the next try waits, and longer each time.
  struct MergePause {
    Instant until = 0;
    Duration length = 0;
  };
  bool has_moved(const PlannerFacts& facts, const sharding::RangeDescriptor& row);
  void conclude(const PlannerFacts& facts, const sharding::RangeDescriptor& row, RangeEdits& edits);
  void conclude_merge(const PlannerFacts& facts, const sharding::RangeDescriptor& left,
                      const sharding::RangeDescriptor& right, RangeEdits& edits);
  Progress& progress_of(RangeId range, uint64_t serial);
  bool plan_is_due(const PlannerFacts& facts, const std::vector<sharding::NodeCondition>& nodes);

  std::map<RangeId, Progress> progress_;
  std::map<RangeId, MergePause> merge_pauses_;  // by the left range
  Instant planned_at_ = 0;
  uint64_t planned_rows_ = 0, planned_facts_ = 0;  // versions
  std::vector<sharding::NodeCondition> planned_nodes_;
};

}  // namespace cairn::server
