// Whether an operator's request can be granted, and what it changes. Pure: a dry run on any node asks the same.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "server/cluster/planner/planner_facts.h"
#include "server/cluster/wire/requests.h"

namespace cairn::server {

// Part of a refusal that the next report of the range's leader may end, as just after a split or an election.
inline constexpr std::string_view kJustNow = " just now";

// The change has one event, which says what will happen; it has no rows if that is so already. kNotFound: no such range
// or node. Any other error: it cannot be, for the reason in the message.
Result<DirectoryChange> grant(const Request& request, const PlannerFacts& facts);

std::string reply_of(const Result<DirectoryChange>& granted);  // RESP: a simple string, or an error of requests.h

// Why a node that leaves does not get empty just now, in sentences.
std::vector<std::string> hindrances(NodeId node, const PlannerFacts& facts);
// The same for the order of a range.
std::vector<std::string> hindrances(const sharding::RangeDescriptor& row, const PlannerFacts& facts);

}  // namespace cairn::server
