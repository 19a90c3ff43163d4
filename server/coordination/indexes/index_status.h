// Asks all ranges of a keyspace how far they have built an index.
#pragma once

#include "server/commands/index/status_page.h"
#include "server/coordination/indexes/index_asker.h"
#include "server/routing/range_broadcast.h"

namespace cairn::server {

inline constexpr std::string_view kUnreadableIndexPage =
    "-ERR internal error: the answer of a range could not be read\r\n";

// The callback of gather_index_status_from_ranges() runs in a later iteration of the event loop. `error` is a whole
// RESP reply, or empty.
using IndexStatusDone = std::function<void(const indexing::StatusPage& all, std::string_view error)>;
void gather_index_status_from_ranges(const IndexAsker& asker, const CommandCall& call, const search::Definition& index,
                                     bool counts_documents, IndexStatusDone done);

// Returns the first of the paged requests that go through the slots of one range. `page` builds the request for the
// rows between two positions.
RangeBroadcast::Part first_page_request_of(
    const sharding::RangeMap::Span& span,
    const std::function<RangeBroadcast::Part(std::string from, std::string to)>& page);
RangeBroadcast make_index_broadcast(const CommandSpec& page, const CommandCall& call);

}  // namespace cairn::server
