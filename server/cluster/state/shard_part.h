// What every part of a shard is given, beside the other parts that it uses.
#pragma once

#include "server/call/loop.h"
#include "server/cluster/wire/transport.h"

namespace cairn::server {

struct KeyspaceMetrics;
struct NodeState;
struct ShardMetrics;

// Thread safety: the parts are on the loop of their shard.
class ShardPart {
 public:
  ShardPart(const Loop& loop, const NodeState& node, FrameSender& sender, ShardMetrics& counters)
      : loop_(loop), node_(node), sender_(sender), counters_(counters) {}

 protected:
  KeyspaceMetrics& counters_of(RangeId range) const;  // The counters of the range's keyspace.

  const Loop& loop_;
  const NodeState& node_;
  FrameSender& sender_;
  ShardMetrics& counters_;
};

}  // namespace cairn::server
