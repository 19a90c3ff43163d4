// What the parts of convergent replication need of the data plane.
#pragma once

#include <functional>
#include <string_view>

#include "base/metrics.h"
#include "server/call/command_call.h"
#include "server/cluster/state/data_plane_part.h"

namespace cairn::server {

class Replica;

struct ConvergentMetrics {
  Counter reads, writes;  // The reads and writes of single keys that this node has coordinated.
  Counter rounds;         // How often a command has waited for other replicas.
  Counter read_repairs;
  Counter speculative_reads;
  Counter restamps;
  Counter unavailable;  // The commands that have found no quorum.
  Counter hints_noted, hints_dropped, hints_delivered;
  Counter hints_stored;   // The rows that this node has stored for unreachable replicas (hinted handoff).
  Counter rows_repaired;  // The rows that anti-entropy has changed.
  Counter rows_purged;
};

// What this node knows of the imports and restores that close keyspaces to clients (docs/design/backups.md#fencing).
class KnownFences {
 public:
  virtual ~KnownFences() = default;
  // The number of the data import that is active in the keyspace, or 0. See RowView::import.
  virtual uint64_t active_import_id(KeyspaceId keyspace) = 0;
  // active_import_id() knows of all fences up to this index of the system range.
  virtual LogIndex known_system_index() = 0;
  // Reports the fence index of a replica, so that this node catches up with it.
  virtual void note_fence_index(LogIndex system_index) = 0;
  // Closes the replica to scans and counts, which ask no quorum, until this node has caught up with that index.
  virtual void block_writes_if_metadata_lags(Replica& replica, LogIndex system_index) = 0;
  // Whether this node has caught up with the system range in the last second. If not, it starts to do so.
  virtual bool check_metadata_is_current() = 0;
};

// Thread safety: all functions are called on the range loop.
class ConvergentHost {
 public:
  virtual ~ConvergentHost() = default;
  virtual void deliver(const ReplyTarget& target, std::string_view reply) = 0;
  // Routes a command again that has had no effect on this node.
  virtual void redispatch(const CommandCall& call, RangeId range) = 0;
  // Sends the call to the node that coordinates the range now. `done` gets its reply.
  virtual void redispatch_with_callback(CommandCall call, RangeId range,
                                        std::function<void(std::string_view)> done) = 0;
  // Destroys the replicas that have left their ranges and that ConvergentRanges::keeps() no longer holds.
  virtual void release_replicas() = 0;
  virtual void renew(RangeId range) = 0;  // Destroys the local replica, so that an empty one takes its place.
  virtual KnownFences& fences() = 0;
};

}  // namespace cairn::server
