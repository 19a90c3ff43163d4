// What the leaders of a keyspace with a size limit tell all other nodes (docs/internals/formats/peer.md).
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/types.h"

namespace cairn::server {

struct RangeSize {
  uint64_t generation = 0;
  uint64_t bytes = 0;  // The weight of the range's rows.
  uint64_t keys = 0, expiring = 0;
  bool exhausted = false;  // A walk through the whole range has found no key that the policy may evict.
  friend bool operator==(const RangeSize&, const RangeSize&) = default;
};

struct RangeSizesFrame {
  KeyspaceId keyspace;
  std::map<RangeId, RangeSize> ranges;  // These are the ranges that the sender leads and has weighed.
  std::string encode() const;
  static std::optional<RangeSizesFrame> decode(std::string_view frame);
};

}  // namespace cairn::server
