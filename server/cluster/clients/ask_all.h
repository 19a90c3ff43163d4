// One command for all ranges of a keyspace at once.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "server/cluster/router/range_router.h"
#include "sharding/range_map.h"

namespace cairn::server {

inline constexpr std::string_view kFlushedInPart =
    "-INDETERMINATE ranges have split or merged meanwhile, and only some keys are deleted; repeat the command\r\n";

// If a range answers that it has changed, the ranges are asked again as they are then: all of them for a read, and
// those that have not answered for a write. A command notices a split by the generation of its span, as an argument.
struct AskAll {
  struct Part {
    const CommandSpec* spec = nullptr;  // null: the range is left out
    std::vector<std::string> arguments = {};
  };
  CommandCall call;  // without arguments; its parts run behind the earlier commands of its connection
  Instant deadline = kNever;
  std::function<Part(const sharding::RangeMap::Span& span)> part_for;
  // It runs in a later turn, with the replies as they have come, and with the first error if there was one.
  std::function<void(const std::vector<std::string>& replies, std::string_view error)> done;
};
void ask_all(const Loop& loop, const Ranges& ranges, RangeRouter& range_router, AskAll question);

}  // namespace cairn::server
