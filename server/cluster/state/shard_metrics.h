// The counters of one shard. Its loop is their only writer.
#pragma once

#include "base/metrics.h"
#include "server/replica/commit/replica_host.h"

namespace cairn::server {

struct ShardMetrics {
  ReplicaMetrics replica;
  Counter commands;        // of the shard's connections that reached a range
  Counter commands_local;  // those of them that a replica here answered
  Counter frames;          // sent to other nodes for replication and for commands
  Counter handovers;
  Counter messages;                 // sent to their subscribers from here
  Counter messages_dropped;         // times that messages could not reach the home of their channel
  Counter notice_gaps;              // times that frames of notices from another node were lost
  DurationHistogram pace_waits[2];  // of writes: for the own flushes, and for those of followers
  Counter memory_stalls;            // times that writes stopped because the memtables took all their memory
  Counter repairs;                  // damaged replicas that a snapshot has mended
};

}  // namespace cairn::server
