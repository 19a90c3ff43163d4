// The counters of one shard. Its loop is their only writer.
#pragma once

#include "base/metrics.h"
#include "server/call/by_keyspace.h"
#include "server/replica/commit/replica_host.h"

namespace cairn::server {

struct KeyspaceMetrics {
  uint64_t messages = 0;     // of replication, sent to other nodes
  uint64_t syncs = 0;        // durable writes of the log that one of its replicas waited for
  uint64_t repairs = 0;      // read repairs, delivered hints, rows changed by anti-entropy, mended replicas
  uint64_t unavailable = 0;  // commands that found no quorum
  LogPosition last_sync = {};
};

// Of the transactions across ranges whose clients are here. A command, an EXEC and a script count as one each.
struct TransactionMetrics {
  Counter committed, read, failed;  // `read`: it has changed nothing
  Counter groups;                   // commits; each serves one or more transactions
  Counter retries;                  // attempts that met a conflict, or lost their locks
  Counter settled;                  // intents of ranges that are led here, whose anchor had to be asked
  DurationHistogram duration;
};

struct IndexMetrics {
  Counter queries;    // of the shard's connections
  Counter steps;      // of tending, in ranges that are led here
  Counter published;  // documents whose terms have left an outbox
};

// Replies INDETERMINATE to the shard's connections.
struct IndeterminateMetrics {
  Counter no_majority, durability, cannot_tell;
};

struct ShardMetrics {
  ByKeyspace<KeyspaceMetrics> keyspaces;  // these two are read on the loop only
  KeyspaceMetrics of_no_keyspace;         // of the system range, and of ranges that have left the directory
  ReplicaMetrics replica;
  TransactionMetrics transactions;
  IndexMetrics indexes;
  IndeterminateMetrics indeterminate;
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
