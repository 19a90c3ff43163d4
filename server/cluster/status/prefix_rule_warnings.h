// The warnings of the status about prefix rules that need a decision of the operator. Pure.
#pragma once

#include <vector>

#include "server/cluster/planner/cluster_health.h"

namespace cairn::server {

class Directory;

std::vector<HealthMessage> prefix_rule_warnings(const Directory& directory);

}  // namespace cairn::server
