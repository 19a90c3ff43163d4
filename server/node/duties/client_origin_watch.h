// Watches where the commands of the ranges that this node leads come from, and whether they fill its loop.
// RangeStatsReporter tells the planner.
#pragma once

#include <map>

#include "server/cluster/wire/range_facts.h"
#include "server/cluster/zones/client_origins.h"
#include "server/node/duties/loop_relief.h"
#include "server/node/duties/node_part.h"

namespace cairn::sharding {
struct RangeDescriptor;
}

namespace cairn::server {

class NodeHealthMonitor;

class ClientOriginWatch : NodePart {
 public:
  // What a leader keeps for one range during one term.
  struct Watched {
    ClientOrigins origins;
    Instant period_began = 0;
  };

  // `facts` has what all leaders have reported, and outlives this object.
  ClientOriginWatch(const NodePart& part, const NodeHealthMonitor& health, const FactsByRange& facts)
      : NodePart(part), health_(health), facts_(facts) {}

  // Begins to watch a range that this node has just come to lead, or that has split or merged.
  Watched start_watching(Replica& replica, Instant now) const;
  // Returns where most clients of the range are. Call it about once a second.
  ClientPlace update_client_location(Replica& replica, Watched& watched, Instant now) const;

  void update_overload_shedding_state(Instant now);  // Call it once a second.
  bool loop_is_full() const { return relief_.yields(); }

 private:
  // The current measurement period for LoopRelief.
  struct Round {
    Instant began = 0;
    uint64_t uptime_ms = 0, busy_us = 0;  // These are the node's figures at its beginning.
    uint64_t samples = 0, load = 0;
  };

  bool is_follow_clients_enabled() const;
  ClientPlace own_or_parent_client_location(const sharding::RangeDescriptor& shape) const;
  ClientOrigins::Period take_command_counts_by_origin(Replica& replica) const;

  const NodeHealthMonitor& health_;
  const FactsByRange& facts_;
  LoopRelief relief_;
  Round round_;
};

}  // namespace cairn::server
