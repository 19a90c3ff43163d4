// Finds the jobs that this node knows, whether they run or have ended. Thread safety: on the range loop.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "server/admin/admin_api.h"
#include "server/cluster/planner/jobs.h"

namespace cairn::server {

std::vector<Job> known_jobs(const AdminSources& sources);  // The running ones come first.
std::optional<Job> find_job(const AdminSources& sources, std::string_view id);

// An id that ends with "@NODE" names the only node that knows the job. None: the id names no node.
std::optional<NodeId> owner_of_job(std::string_view id);
// Whether other nodes may know this job if this one does not, because it lags or has restarted.
bool is_known_cluster_wide(std::string_view id);

}  // namespace cairn::server
