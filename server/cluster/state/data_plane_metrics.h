// The counters of the data plane. The range loop is their only writer.
#pragma once

#include "base/metrics.h"
#include "server/call/by_keyspace.h"
#include "server/replica/commit/replica_host.h"

namespace cairn::server {

struct KeyspaceMetrics {
  uint64_t messages = 0;     // The replication messages that were sent to other nodes.
  uint64_t syncs = 0;        // The durable log writes for which a replica of the keyspace has waited.
  uint64_t repairs = 0;      // Read repairs, delivered hints, rows changed by anti-entropy, and repaired replicas.
  uint64_t unavailable = 0;  // The commands that have found no quorum.
  uint64_t evicted = 0;      // The keys that ranges led here have evicted.
  LogPosition last_sync = {};
};

// Counts the transactions across ranges of this node's clients. A command, an EXEC and a script count as one each.
struct TransactionMetrics {
  Counter committed, read, failed;  // `read` counts the transactions that have changed nothing.
  Counter groups;                   // The commits. One commit serves a batch of one or more transactions.
  Counter retries;                  // The attempts that have met a conflict, or lost their locks.
  // The prepared writes in ranges led here whose outcome had to be asked of the range that stores the commit decision.
  Counter settled;
  DurationHistogram duration;
};

struct IndexMetrics {
  Counter queries;    // The index queries of the node's connections.
  Counter steps;      // The steps of index maintenance in ranges that are led here.
  Counter published;  // The documents whose pending index updates have been written to a global index.
};

// Counts the INDETERMINATE replies to the node's connections, by their cause.
struct IndeterminateMetrics {
  Counter no_majority, durability, cannot_tell;
};

struct DataPlaneMetrics {
  ByKeyspace<KeyspaceMetrics> keyspaces;  // `keyspaces` and `of_no_keyspace` may be read only on the range loop.
  KeyspaceMetrics of_no_keyspace;         // The counts of the system range, and of ranges that have left the directory.
  ReplicaMetrics replica;
  TransactionMetrics transactions;
  IndexMetrics indexes;
  IndeterminateMetrics indeterminate;
  Counter commands;        // The commands of the node's connections that have reached a range.
  Counter commands_local;  // The commands that a local leader has taken directly.
  Counter frames;          // The frames sent to other nodes, for replication and for commands.
  Counter handovers;
  Counter evicted;   // The keys that ranges led here have evicted.
  Counter messages;  // The published messages that were sent to their subscribers from here.
  // How often published messages could not reach the range that has the slot of their channel.
  Counter messages_dropped;
  Counter notice_gaps;  // How often frames with Pub/Sub messages or cache invalidations from another node were lost.
  DurationHistogram pace_waits[2];  // How long writes were slowed: [0] for local flushes, [1] for those of followers.
  Counter memory_stalls;            // How often writes stopped because the memtables took all their memory.
  Counter repairs;                  // The corrupt replicas that were repaired.
};

}  // namespace cairn::server
