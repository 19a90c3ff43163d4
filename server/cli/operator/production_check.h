// Decides from the answers of the admin API whether a cluster is ready for production. Pure.
#pragma once

#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace cairn::server {

// What a member has said about itself.
struct NodeSurvey {
  nlohmann::json config;    // GET /v1/config
  nlohmann::json messages;  // Those of GET /v1/cluster.
  std::string metrics;      // GET /metrics
};

struct MemberSurvey {
  nlohmann::json record;      // The member's item of GET /v1/nodes.
  Result<NodeSurvey> answer;  // An error if it has not answered.
};

struct ClusterSurvey {
  nlohmann::json cluster;  // GET /v1/cluster
  std::vector<MemberSurvey> members;
  Result<nlohmann::json> keyspaces, users, backup_schedules;
};

struct CheckFinding {
  enum class Verdict : uint8_t { kOk, kFailed, kUnknown, kIgnored };
  std::string_view check;  // One of production_check_names().
  Verdict verdict = Verdict::kOk;
  std::string text;
  std::string remedy = {};
};
std::string_view to_string(CheckFinding::Verdict verdict);

std::vector<std::string_view> production_check_names();
// Returns at least one finding for each check, in the order of their names. Invariant: a check is kOk only if all
// answers that it needs have come. The checks in `ignored` have kIgnored in place of kFailed and kUnknown. It throws
// nlohmann::json::exception if an answer has another form than that of this version.
std::vector<CheckFinding> check_for_production(const ClusterSurvey& survey, const std::vector<std::string>& ignored);
// Returns why the cluster is not ready, in one line. Empty: it is ready.
std::string production_obstacles(const std::vector<CheckFinding>& findings);

}  // namespace cairn::server
