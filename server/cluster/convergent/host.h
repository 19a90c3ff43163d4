// What the parts of convergent replication need of their shard.
#pragma once

#include <functional>
#include <string_view>

#include "base/metrics.h"
#include "server/call/command_call.h"
#include "server/cluster/state/shard_part.h"

namespace cairn::server {

class Replica;

struct ConvergentMetrics {
  Counter reads, writes;  // of keys, coordinated here
  Counter rounds;         // times that a command has waited for other replicas
  Counter read_repairs;
  Counter speculative_reads;
  Counter restamps;
  Counter unavailable;  // commands that found no quorum
  Counter hints_noted, hints_dropped, hints_delivered;
  Counter hints_stored;   // here, as a stand-in
  Counter rows_repaired;  // by anti-entropy
  Counter rows_purged;
};

// All calls on the range loop.
class ConvergentHost {
 public:
  virtual ~ConvergentHost() = default;
  virtual void deliver(const ReplyTarget& target, std::string_view reply) = 0;
  virtual void redispatch(const CommandCall& call, RangeId range) = 0;  // it has had no effect
  // It runs at the origin that the range has now. `done` gets its reply.
  virtual void pass_on(CommandCall call, RangeId range, std::function<void(std::string_view)> done) = 0;
  virtual void release_replicas() = 0;                  // those that Convergent::keeps() no longer
  virtual void renew(RangeId range) = 0;                // destroys the replica, and makes an empty one
  virtual uint64_t import_of(KeyspaceId keyspace) = 0;  // as in RowView
};

}  // namespace cairn::server
