// Conditions that are bad for all nodes alike. No other leader would be better, so the cluster must blame nobody.
#pragma once

#include <span>
#include <string_view>

#include "test/sim/stays/cluster.h"

namespace cairn::sim::stays {

struct SharedCondition {
  std::string_view name;
  Duration distance;  // Each way between any two nodes.
  bool bulk_load;     // One node leads all ranges, and the clients write more than its links carry.
  void (*begin)(Cluster&);
};

std::span<const SharedCondition> all_shared_conditions();
const SharedCondition* find_shared_condition(std::string_view name);  // Null: there is none of this name.

}  // namespace cairn::sim::stays
