// The replies of FT.SEARCH, FT.AGGREGATE and FT.TAGVALS.
#pragma once

#include "server/commands/search/query/gathering.h"

namespace cairn::server::search {

std::string build_query_result_reply(const Plan& plan, uint64_t total, RankedRows rows, int proto);

}  // namespace cairn::server::search
