// What the leaders of a keyspace with a size limit tell all other nodes (docs/internals/formats/peer.md).
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"

namespace cairn::server {

struct RangeSize {
  uint64_t generation = 0;
  uint64_t bytes = 0;  // The size of the range's rows, as it counts against the keyspace's limit.
  uint64_t keys = 0, expiring = 0;
  bool exhausted = false;  // A walk through the whole range has found no key that the policy may evict.
  friend bool operator==(const RangeSize&, const RangeSize&) = default;
};

struct RangeSizesFrame {
  KeyspaceId keyspace;
  std::map<RangeId, RangeSize> ranges;  // The ranges that the sender leads and whose size it knows.
  std::string encode() const;
  static std::optional<RangeSizesFrame> decode(std::string_view frame);
};

// The distribution of eviction ranks among the keys of a keyspace that one node leads.
struct NodeRanks {
  uint64_t bytes = 0;           // The total size of the keys that the policy may evict.
  std::vector<uint64_t> ranks;  // Quantiles of eviction_rank() over these keys. Empty if unknown.
  friend bool operator==(const NodeRanks&, const NodeRanks&) = default;
};

struct EvictionRanksFrame {
  KeyspaceId keyspace;
  uint8_t policy = 0;  // The number of the EvictionPolicy that has given the ranks.
  NodeRanks node;
  std::string encode() const;
  static std::optional<EvictionRanksFrame> decode(std::string_view frame);
};

}  // namespace cairn::server
