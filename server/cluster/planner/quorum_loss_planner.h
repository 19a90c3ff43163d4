// How a cluster goes on after most replicas of some ranges are lost permanently (docs/operating/troubleshooting.md).
// Pure.
//
// The operator tells every surviving node which nodes are lost. A consensus group that has no majority without them
// continues with its surviving voters. Each survivor then reports its replicas to the leader of the system range, which
// corrects the range descriptors, since either may be out of date.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/result.h"
#include "server/cluster/backups/partial_loads.h"
#include "server/cluster/planner/planner_facts.h"

namespace cairn::server {

class RangeChangeOrders;

struct SurvivingReplica {
  // kUseless: the replica is empty or corrupt. kRetained: it is only a copy; see RetainedCopies. kLearns: it knows of
  // no vote, so its range cannot continue with it, but its rows are as good as a copy's.
  enum class State : uint8_t { kUseless, kFollows, kLeads, kRetained, kLearns };
  State state = State::kUseless;
  // The range as this replica knows it. `members` are the voters, and `joining` are all other replicas.
  sharding::RangeDescriptor shape;
  LogIndex applied = {};
  bool may_lack_loaded_rows = false;  // It is leaderless, and has not caught up with the load behind its fence index.
};
std::string encode_survivors(const std::vector<SurvivingReplica>& replicas);
std::optional<std::vector<SurvivingReplica>> decode_survivors(std::string_view bytes);

// What a range loses if some nodes are declared lost permanently, as far as the cluster's metadata tells.
struct RangeLoss {
  RangeId range;
  std::vector<NodeId> survivors;  // Empty: no replica survives, and the range begins again without data.
  std::string keyspace;
  std::string bounds;
  // Set if the asked node has only an outdated copy of the range: the time of the newest write in it.
  std::optional<uint64_t> outdated_copy_ms = {};
  LoadState load = LoadState::kNone;  // As far as the asked node can tell.
};
struct Losses {
  // The ranges that can no longer elect a leader or accept writes, the system range first.
  std::vector<RangeLoss> ranges;
  std::vector<std::string> others;  // The admin addresses of the other survivors.
  std::vector<NodeId> other_nodes;  // The same nodes, in the same order.
  std::set<NodeId> named;           // The nodes that the operator has named, directly or by their zone.
};
// Works out what declaring these nodes lost permanently would cost. An error says why that is not allowed. The
// `damaged` ranges have a corrupt replica, which waits for every other voter. So they cannot do without any of them.
Result<Losses> assess_permanent_node_loss(const std::set<NodeId>& lost, const PlannerFacts& facts,
                                          const std::set<RangeId>& damaged = {});

// `given_up` are the nodes that the operator has declared lost permanently. Returns true if the cluster's metadata does
// not record all of them as lost yet.
bool has_unrecorded_lost_nodes(const std::set<NodeId>& given_up, const Directory& directory);

class QuorumLossPlanner {
 public:
  void told(NodeId node, std::vector<SurvivingReplica> replicas) { held_[node] = std::move(replicas); }
  // Rebuilds the rows of the ranges from what the survivors hold. An empty change means that it still waits for
  // survivors, or for their elections. Requires: has_unrecorded_lost_nodes(). `recovered` gets all ranges of the
  // result.
  DirectoryChange plan_recovery_step(const PlannerFacts& facts, std::vector<RecoveredRange>* recovered = nullptr);

 private:
  bool surviving_ranges_are_stable(const Directory& directory) const;

  std::map<NodeId, std::vector<SurvivingReplica>> held_;
  Instant all_told_at_ = kNever;
};

// Plans moves for the ranges that have lost their majority, so that the lost nodes are no longer their members.
void plan_shrinking_quorumless_ranges(const Directory& directory, RangeChangeOrders& edits);

}  // namespace cairn::server
