// The base class of the data plane's components. It holds the references that they all need.
#pragma once

#include "server/call/loop.h"
#include "server/cluster/wire/frame_sender.h"

namespace cairn::server {

struct KeyspaceMetrics;
struct NodeState;
struct DataPlaneMetrics;

// Thread safety: on the range loop.
class DataPlanePart {
 public:
  DataPlanePart(const Loop& loop, const NodeState& node, FrameSender& sender, DataPlaneMetrics& counters)
      : loop_(loop), node_(node), sender_(sender), counters_(counters) {}

 protected:
  KeyspaceMetrics& keyspace_counters_for_range(RangeId range) const;  // The counters of the range's keyspace.

  const Loop& loop_;
  const NodeState& node_;
  FrameSender& sender_;
  DataPlaneMetrics& counters_;
};

}  // namespace cairn::server
