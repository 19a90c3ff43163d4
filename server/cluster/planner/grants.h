// Validates an operator's request, and computes the change of metadata that it causes. It does no I/O, so any node can
// use it for a dry run.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "server/cluster/planner/planner_facts.h"
#include "server/cluster/wire/requests.h"

namespace cairn::server {

// The reply to a refused request carries only a text, and released builds search it for these phrases, so they must not
// change. parse_request_refusal() reads them.
inline constexpr std::string_view kJustNow = " just now";
inline constexpr std::string_view kRangeIsBusy = " is busy: ";  // It follows "range N" at the start of the text.

enum class RequestRefusal : uint8_t {
  kNone,       // The request is granted, or the leader of the system range has not decided it.
  kNotFound,   // There is no such range, node or job.
  kRangeBusy,  // The range is being moved, split or merged.
  kTemporary,  // The cause may end with the next report of the range's leader, as just after a split or an election.
  kOther,
};

// Returns the change of the cluster's metadata that fulfils the request, with one sentence that describes it. The
// change has no rows if the request is fulfilled already. kNotFound: there is no such range or node. Any other error
// says why the request is refused.
Result<DirectoryChange> plan_operator_request(const Request& request, const PlannerFacts& facts);

// The RESP reply for a result of plan_operator_request(): a simple string, or an error of requests.h.
std::string plan_result_to_resp_reply(const Result<DirectoryChange>& granted);
RequestRefusal parse_request_refusal(std::string_view reply);  // Takes such a reply, or any other error reply.

// The reasons, as sentences, why a leaving node cannot give its replicas away just now.
std::vector<std::string> decommission_blocking_reasons(NodeId node, const PlannerFacts& facts);
// The reasons, as sentences, why the planned move, split or merge of a range cannot be carried out just now.
std::vector<std::string> ranges_without_quorum(KeyspaceId keyspace, const PlannerFacts& facts);
std::vector<std::string> range_change_blocking_reasons(const sharding::RangeDescriptor& row, const PlannerFacts& facts);

}  // namespace cairn::server
