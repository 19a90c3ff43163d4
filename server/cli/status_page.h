// What `cairnd status` prints, made from answers of the admin API.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

namespace cairn::server {

struct ClusterAnswers {
  nlohmann::json cluster;    // GET /v1/cluster
  nlohmann::json nodes;      // GET /v1/nodes
  nlohmann::json ranges;     // All pages of GET /v1/ranges, or null if they did not come in time.
  nlohmann::json jobs = {};  // GET /v1/jobs, or null if it did not come in time.
};

// Whether the cluster has nothing to complain of.
bool cluster_status_is_ok(const ClusterAnswers& answers);
// Lines of text for a terminal. Throws nlohmann::json::exception if the answers are not those of a node.
std::string status_page(const ClusterAnswers& answers);

}  // namespace cairn::server
