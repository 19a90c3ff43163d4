#include "server/cli/operator/older_nodes.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/cli/operator/waiting.h"
#include "server/cluster/backups/retention.h"
#include "server/cluster/planner/grants.h"
#include "server/cluster/planner/jobs.h"
#include "server/tls/peer_steps.h"

namespace cairn::server {
namespace {

using nlohmann::json;

// A merge or a move may be cancelled before its job was seen, so only the range shows whether it was carried out.
Result<bool> has_range_changed(const OperatorCall& call, RangeChange change) {
  if (change == RangeChange::kSplit) return true;  // A split cannot be cancelled.
  const Result<json> range = call.client.get(fmt::format("/v1/ranges/{}", call.number("range")));
  if (!range && range.error().code != ErrorCode::kNotFound) return range.error();
  if (change == RangeChange::kMerge) return !range.has_value();
  const auto has_arrived = [&](const json& replica) {
    return replica.at("node") == call.number("--to") && replica.at("role") != "learner";
  };
  return range.has_value() && std::ranges::any_of(range->at("replicas"), has_arrived);
}

}  // namespace

bool is_retryable_at_older_node(std::string_view detail) {
  return detail.contains(kJustNow) || detail.contains(kStepTooEarly);
}

bool is_skipped_by_latest_at_older_node(const json& backup) {
  const json before = backup.value("before", json()), keys = backup.value("keys", json());
  const RetentionNotes notes{.before = before.is_string() ? before.get<std::string>() : ""};
  return is_skipped_by_latest(notes, keys.is_number() ? keys.get<uint64_t>() : 1);
}

Result<void> check_not_cancelled_at_older_node(const AdminClient& node, const std::set<std::string>& jobs) {
  CAIRN_TRY(const json decisions, node.get("/v1/balancer/decisions"));
  for (const json& decision : decisions) {
    const auto text = decision.at("text").get<std::string>();
    if (std::ranges::any_of(jobs, [&](const std::string& job) { return text.ends_with(cancelled_job_suffix(job)); }))
      return Error{ErrorCode::kUnavailable, "it was not carried out: " + text};
  }
  return {};
}

Result<void> wait_for_range_change_at_older_node(const OperatorCall& call, RangeChange change,
                                                 std::string_view effect) {
  std::set<std::string> seen;
  const auto is_described = [&](const json& job) {
    if (!effect.starts_with(job.at("text").get<std::string>())) return false;  // A warning may follow in `effect`.
    seen.insert(job.at("id").get<std::string>());
    return true;
  };
  CAIRN_TRY_VOID(wait_for_jobs(call, call.client, fmt::format("range {}", call.number("range")), is_described));
  CAIRN_TRY_VOID(check_not_cancelled_at_older_node(call.client, seen));
  CAIRN_TRY(const bool has_changed, has_range_changed(call, change));
  if (has_changed) return {};
  return Error{ErrorCode::kUnavailable, "the operation was cancelled. `cairnd range decisions` says why"};
}

}  // namespace cairn::server
