// The part of the planner that looks after ranges. It records the moves, splits and merges that ranges have carried
// out, orders those that sharding/planner.h plans, and removes leaving nodes once they are empty. Pure. Its members may
// be lost at any time, as when the system range changes its leader.
#pragma once

#include <map>
#include <tuple>
#include <vector>

#include "server/cluster/planner/planner_facts.h"
#include "server/cluster/wire/requests.h"
#include "sharding/planner.h"

namespace cairn::server {

class RangeChangeOrders;

class RangeDirector {
 public:
  void record_order_completion(const Request& report);
  // An empty change means that there is nothing to do now.
  DirectoryChange plan_range_changes(const PlannerFacts& facts);

 private:
  struct Progress {
    uint64_t serial = 0;
    Instant since = kNever;
    // The nodes that have carried out the planned change of the range, and how far each had applied its log.
    std::map<NodeId, storage::AppliedPosition> done;
  };
  // A merge stops its two ranges for a moment. So after one has failed, the next try waits, and longer each time.
  struct MergePause {
    Instant until = 0;
    Duration length = 0;
  };
  // A debounced PlannerFacts::can_lead(), so that a short fault does not make the planner move leaders.
  struct Fitness {
    bool may_lead = true;
    Instant confirmed_at = 0;  // The facts have last agreed with `may_lead` at this time.
  };
  void update_leader_eligibility(const PlannerFacts& facts, std::vector<sharding::NodeCondition>& nodes);
  bool is_move_complete(const PlannerFacts& facts, const sharding::RangeDescriptor& row);
  bool should_wait_to_batch_moves(const PlannerFacts& facts);
  void finalize_range_change_if_done(const PlannerFacts& facts, const sharding::RangeDescriptor& row,
                                     RangeChangeOrders& edits);
  void advance_finish_or_abort_merge(const PlannerFacts& facts, const sharding::RangeDescriptor& left,
                                     const sharding::RangeDescriptor& right, RangeChangeOrders& edits);
  Progress& get_or_reset_order_progress(RangeId range, uint64_t serial);
  bool begin_planning_if_due(const PlannerFacts& facts, const std::vector<sharding::NodeCondition>& nodes);

  std::map<RangeId, Progress> progress_;
  std::map<RangeId, MergePause> merge_pauses_;  // The key is the left range of the merge.
  std::map<NodeId, Fitness> fitness_;
  Instant judged_at_ = 0;
  Instant gathering_since_ = kNever;  // Since when a finished move has waited to be recorded together with others.
  Instant planned_at_ = 0;
  // The versions of the range metadata and of the reported range statistics when the last plan was made.
  uint64_t planned_rows_ = 0, planned_facts_ = 0;
  std::vector<sharding::NodeCondition> planned_nodes_;
};

}  // namespace cairn::server
