// What the command line does at nodes of older releases, whose answers lack an id or a flag. It then has to search
// their texts, which no other file of the command line does.
#pragma once

#include <set>
#include <string>
#include <string_view>

#include "server/cli/operator/operator_call.h"

namespace cairn::server {

// Stands in for the member `retryable` of a problem with this `detail`.
bool is_retryable_at_older_node(std::string_view detail);

// Stands in for the member `skipped_by_latest` of a listed backup.
bool is_skipped_by_latest_at_older_node(const nlohmann::json& backup);

// Stands in for the results of jobs. It fails if the balancer's decisions at `node` show that one of `jobs` was
// cancelled.
Result<void> check_not_cancelled_at_older_node(const AdminClient& node, const std::set<std::string>& jobs);

enum class RangeChange : uint8_t { kSplit, kMerge, kMove };
// Stands in for the member `job` of the answer to `cairnd range split`, `merge` or `move`. It waits for the jobs that
// the answer's `effect` describes, and fails if the change was not carried out.
Result<void> wait_for_range_change_at_older_node(const OperatorCall& call, RangeChange change, std::string_view effect);

}  // namespace cairn::server
