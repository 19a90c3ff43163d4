// Times the whole planner that a node runs, from the rows of the system range to the rows that it writes.
#pragma once

#include <cstdint>

namespace cairn::bench {

inline constexpr const char* kPlannerStepsHeader = "nodes,ranges,situation,orders,written_kb,plan_ms,apply_ms";
// Prints one line of CSV for each situation of a cluster with 100,000 ranges in ten keyspaces.
void measure_planner_steps(uint32_t nodes);

}  // namespace cairn::bench
