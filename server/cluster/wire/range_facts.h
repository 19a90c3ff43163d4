// What the leader of a range says about it, for the planner and for people (docs/internals/formats/peer.md).
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/types.h"

namespace cairn::server {

inline constexpr size_t kSplitKeyMax = 1024;  // bytes of a bound in an ordered keyspace

struct RangeFacts {
  uint64_t generation = 0;
  uint64_t bytes = 0;       // of live rows, as they lie on the disk
  uint64_t load = 0;        // commands a second
  uint64_t hot_split = 0;   // see sharding::RangeCondition
  bool healthy = false;     // all its voters are reached and keep up
  std::string middle = {};  // in an ordered keyspace: the key that halves the load if it is hot, else the bytes
  NodeId leader = {};       // who has said it; not sent
};
using FactsByRange = std::map<RangeId, RangeFacts>;

struct RangeFactsFrame {
  std::string zone;     // of the sender
  FactsByRange ranges;  // that have changed
  std::string encode() const;
  static std::optional<RangeFactsFrame> decode(std::string_view frame);
};

}  // namespace cairn::server
