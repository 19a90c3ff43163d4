// Writes orders (planned moves, splits, merges and the like) into the metadata of ranges, each with its reason. Pure.
#pragma once

#include <string>
#include <vector>

#include "server/cluster/planner/planner_facts.h"

namespace cairn::server {

class RangeChangeOrders {
 public:
  RangeChangeOrders(const PlannerFacts& facts, bool by_operator) : facts_(facts), by_operator_(by_operator) {}

  // In all functions `why` may be empty. Requires: no change is planned for the ranges yet; only plan_replica_move()
  // may replace one.
  void plan_replica_move(const sharding::RangeDescriptor& row, const std::vector<NodeId>& nodes,
                         const std::string& why);
  void plan_split(const sharding::RangeDescriptor& row, uint32_t slot, const std::string& key, const std::string& why);
  void order_keyspace_rules_update(const sharding::RangeDescriptor& row, const std::vector<std::string>& prefixes);
  // Orders a merge. If the right range is on other nodes, it first moves to those of the left one.
  void plan_merge(const sharding::RangeDescriptor& left, const sharding::RangeDescriptor& right,
                  const std::string& why);
  void set_preferred_leader(const sharding::RangeDescriptor& row, NodeId node, const std::string& why);

  // Gives two neighbours on the same nodes the next order of their merge: first to prepare while they serve, and then
  // to freeze. Both keep the reason that is recorded for `right`.
  void plan_merge_prepare_or_freeze(const sharding::RangeDescriptor& left, const sharding::RangeDescriptor& right);
  void put(sharding::RangeDescriptor row) { change.ranges[row.id] = std::move(row); }
  RangeId allocate_range_id();  // Returns a range id that was never used before.

  DirectoryChange change;

 private:
  sharding::Decision record_decision(std::string what, const std::string& why);

  const PlannerFacts& facts_;
  const bool by_operator_;
  RangeId last_id_;
};

std::string comma_separated_node_ids(const std::vector<NodeId>& nodes);  // Lists the ids, as in "1, 2, 4".

}  // namespace cairn::server
