// What the leader of a range says about it, for the planner and for people (docs/internals/formats/peer.md).
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"

namespace cairn::server {

inline constexpr size_t kSplitKeyMax = 1024;  // The most bytes of a key at which a range of an ordered keyspace splits.

// What kinds of commands a range serves.
struct CommandMix {
  uint64_t writes = 0;    // The writes in a second, without transactions.
  uint64_t crossing = 0;  // The commands in a second that use several slots or list keys.
  // A command that uses several slots or lists keys has just exceeded the limits of a transaction.
  bool too_large = false;
  std::string prefix = {};  // The key prefix that most commands on several slots share.
  friend bool operator==(const CommandMix&, const CommandMix&) = default;
};

// Where most commands of a range come from.
struct ClientPlace {
  NodeId node = {};       // The node that receives most of the commands, or 0 if none does.
  std::string zone = {};  // The zone that receives most of the commands, or empty if none does.
  friend bool operator==(const ClientPlace&, const ClientPlace&) = default;
};

struct RangeFacts {
  uint64_t generation = 0;
  uint64_t bytes = 0;      // The size of the range's live rows, as they lie on the disk.
  uint64_t load = 0;       // The commands in a second.
  uint64_t hot_split = 0;  // Where a range that is too busy should split. See sharding::RangeCondition.
  bool healthy = false;    // All voters of the range are reachable and keep up.
  // In an ordered keyspace: the key that halves the range's load if it is hot, and otherwise its bytes.
  std::string middle = {};
  NodeId leader = {};  // The node that has reported these facts. The receiver fills it in.
  CommandMix mix = {};
  ClientPlace clients = {};
};
using FactsByRange = std::map<RangeId, RangeFacts>;

// The transactions that a node has begun since its last report, counted for the range of their first key.
struct TransactionTally {
  uint64_t count = 0;
  std::string key = {};  // The start of the first key of one of them.
};
using TransactionTallies = std::map<RangeId, TransactionTally>;

struct RangeFactsFrame {
  std::string zone;     // The sender's zone.
  FactsByRange ranges;  // The ranges whose facts have changed, and now and then all that the sender leads.
  // The sender's counts of transactions, which the leader of each range adds to the range's load.
  TransactionTallies transactions = {};
  std::string machine = {};               // The sender's machine.
  bool loop_is_full = false;              // See LoopRelief.
  std::vector<KeyspaceId> outgrown = {};  // The sender has just refused a transaction in each of them as too large.
  std::string encode() const;
  static std::optional<RangeFactsFrame> decode(std::string_view frame);
};

}  // namespace cairn::server
