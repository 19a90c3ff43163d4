// Finds the pending entries that XREADGROUP CLAIM takes over.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "server/commands/stream/group_rows.h"

namespace cairn::server {

struct Claimable {
  std::vector<Delivery> deliveries;
  std::optional<ClaimSearch> next_search;  // The group may store this once all `deliveries` have been claimed.
};

// Returns up to `limit` deliveries that have been idle for `idle_ms`, the longest idle first among those examined
// together. Deliveries whose entries were deleted stay with their consumers, as in Redis.
Claimable find_claimable(Stream& stream, Group& group, uint64_t idle_ms, uint64_t limit);

}  // namespace cairn::server
