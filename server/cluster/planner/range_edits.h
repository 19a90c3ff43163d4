// Writes orders into the rows of ranges, each with its reason. Pure.
#pragma once

#include <string>
#include <vector>

#include "server/cluster/planner/planner_facts.h"

namespace cairn::server {

class RangeEdits {
 public:
  RangeEdits(const PlannerFacts& facts, bool by_operator) : facts_(facts), by_operator_(by_operator) {}

  // `why` may be empty. The ranges have no order, but move() may replace one.
  void move(const sharding::RangeDescriptor& row, const std::vector<NodeId>& nodes, const std::string& why);
  void split(const sharding::RangeDescriptor& row, uint32_t slot, const std::string& key, const std::string& why);
  void fence(const sharding::RangeDescriptor& row, const std::vector<std::string>& prefixes);
  // The right one moves to the nodes of the left one first, if it is elsewhere.
  void merge(const sharding::RangeDescriptor& left, const sharding::RangeDescriptor& right, const std::string& why);
  void prefer(const sharding::RangeDescriptor& row, NodeId node, const std::string& why);

  void freeze(const sharding::RangeDescriptor& left, const sharding::RangeDescriptor& right);  // without a new decision
  void put(sharding::RangeDescriptor row) { change.ranges[row.id] = std::move(row); }
  RangeId new_id();  // never used before

  DirectoryChange change;

 private:
  sharding::Decision decide(std::string what, const std::string& why);

  const PlannerFacts& facts_;
  const bool by_operator_;
  RangeId last_id_;
};

std::string nodes_text(const std::vector<NodeId>& nodes);  // "1, 2, 4"

}  // namespace cairn::server
