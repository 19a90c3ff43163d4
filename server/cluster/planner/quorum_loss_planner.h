// How a cluster goes on after most copies of some ranges are lost for good (docs/operating/repairing.md). Pure.
//
// The operator tells every surviving node which nodes are given up. A group that has no majority without them decides
// by its surviving voters. Each survivor then tells the leader of group 0 what it holds, for rows and replicas may have
// lagged behind each other. The leader makes the rows fit.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/result.h"
#include "server/cluster/planner/planner_facts.h"

namespace cairn::server {

class RangeChangeOrders;

struct SurvivingReplica {
  enum class State : uint8_t { kUseless, kFollows, kLeads };  // kUseless: blank, damaged or without a vote
  State state = State::kUseless;
  sharding::RangeDescriptor shape;  // `members` are the voters of its configuration, and `joining` all the others
};
std::string encode_survivors(const std::vector<SurvivingReplica>& replicas);
std::optional<std::vector<SurvivingReplica>> decode_survivors(std::string_view bytes);

// What giving up these nodes means for a range, as far as its row tells.
struct RangeLoss {
  RangeId range;
  std::vector<NodeId> survivors;  // Empty: no copy survives, and the range begins again without data.
  std::string keyspace;
  std::string bounds;
};
struct Losses {
  std::vector<RangeLoss> ranges;    // The ranges that can no longer elect a leader or accept writes, group 0 first.
  std::vector<std::string> others;  // The admin addresses of the other survivors.
};
// An error says why the nodes cannot be given up.
Result<Losses> losses(const std::set<NodeId>& lost, const PlannerFacts& facts);

// Whether some of these nodes are given up on this node, but not yet in the system range.
bool recovery_is_due(const std::set<NodeId>& given_up, const Directory& directory);

class QuorumLossPlanner {
 public:
  void told(NodeId node, std::vector<SurvivingReplica> replicas) { held_[node] = std::move(replicas); }
  // Rebuilds the rows of the ranges from what the survivors hold. An empty change means that it still waits for
  // survivors, or for their elections. Requires: recovery_is_due().
  DirectoryChange next(const PlannerFacts& facts);

 private:
  bool settled() const;

  std::map<NodeId, std::vector<SurvivingReplica>> held_;
  Instant all_told_at_ = kNever;
};

// Orders moves for the ranges that have lost their majority, so that the lost nodes are no longer their members.
void shed_given_up(const Directory& directory, RangeChangeOrders& edits);

}  // namespace cairn::server
