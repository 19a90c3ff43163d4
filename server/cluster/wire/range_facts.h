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

// What kinds of commands a range serves. It is sent from kSoleRangeLevel on.
struct CommandMix {
  uint64_t writes = 0;      // a second, without transactions
  uint64_t crossing = 0;    // commands a second that use several slots or list keys
  bool too_large = false;   // One of them has just exceeded the limits of a transaction.
  std::string prefix = {};  // that most of them share
  friend bool operator==(const CommandMix&, const CommandMix&) = default;
};

struct RangeFacts {
  uint64_t generation = 0;
  uint64_t bytes = 0;       // of live rows, as they lie on the disk
  uint64_t load = 0;        // commands a second
  uint64_t hot_split = 0;   // see sharding::RangeCondition
  bool healthy = false;     // all its voters are reached and keep up
  std::string middle = {};  // in an ordered keyspace: the key that halves the load if it is hot, else the bytes
  NodeId leader = {};       // who has said it; not sent
  CommandMix mix = {};
};
using FactsByRange = std::map<RangeId, RangeFacts>;

// The transactions that an origin has begun since its last report, by the range of their first key.
struct TransactionTally {
  uint64_t count = 0;
  std::string key = {};  // The start of the first key of one of them.
};
using TransactionTallies = std::map<RangeId, TransactionTally>;

struct RangeFactsFrame {
  std::string zone;                      // of the sender
  FactsByRange ranges;                   // that have changed
  TransactionTallies transactions = {};  // for the leaders of their ranges, from kSoleRangeLevel on
  std::string encode() const;
  static std::optional<RangeFactsFrame> decode(std::string_view frame);
};

}  // namespace cairn::server
