// One command for all ranges of a keyspace at once.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "server/routing/range_router.h"
#include "sharding/range_map.h"

namespace cairn::server {

// If a range answers that it has changed, the ranges are asked again as they are then: all of them for a read, and
// those that have not answered for a write. A command notices a split by the generation of its span, as an argument.
//
// A long answer comes in pages: the part of each range begins a chain of parts. These go by their slot or key, so a
// chain follows its keys through splits and merges, and only the page that meets the change is asked again. One page is
// sent in each turn of the loop.
struct RangeBroadcast {
  struct Part {
    // The command for the range. Null: the range is left out, or has no further page.
    const CommandSpec* spec = nullptr;
    std::vector<std::string> arguments = {};
    uint16_t slot = 0;
    // Set only if the range answers in pages. It gets each reply that is not an error, and returns the request for the
    // next page.
    std::function<Part(std::string_view reply)> next = {};
    std::string error = {};  // If this error reply is set, the whole broadcast ends with it.
  };
  // The client's command, without arguments. The requests to the ranges run after the earlier commands of its
  // connection.
  CommandCall call;
  // If the command has waited before, the first requests look for the leaders of their ranges only until this time.
  Instant deadline = kNever;
  std::function<Part(const sharding::RangeMap::Span& span)> part_for;
  // `done` runs in a later iteration of the event loop. It gets the replies of all requests that are not paged, in the
  // order of their arrival. If a request has failed, it also gets the error of the whole broadcast (error_of_parts()).
  std::function<void(const std::vector<std::string>& replies, std::string_view error)> done;
  bool repeatable = false;  // The write may run twice, so it is asked again like a read.
};
// The row keys that bound a span: the first is included, the second is not.
std::pair<std::string, std::string> row_key_bounds_of_span(KeyspaceId keyspace, const sharding::RangeMap::Span& span);
void broadcast_to_ranges(const Loop& loop, const Ranges& ranges, RangeRouter& range_router, RangeBroadcast question);

}  // namespace cairn::server
