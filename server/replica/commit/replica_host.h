// What a replica needs of its node.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/metrics.h"
#include "base/result.h"
#include "base/types.h"
#include "consensus/replicated_log.h"
#include "server/call/command_call.h"
#include "server/call/in_doubt_write.h"
#include "server/call/loop.h"
#include "server/replica/commit/hot_locks.h"

namespace cairn::storage {
struct AppliedPosition;
class SharedLog;
}  // namespace cairn::storage

namespace cairn::sharding {
struct RangeDescriptor;
}  // namespace cairn::sharding

namespace cairn::server {

class Replica;
class RowSteps;

// Counters of all replicas of a node. Single writer: the range loop.
struct ReplicaMetrics {
  Counter writes_acked;  // acknowledged commands with effects (cairn_log_writes_acked_total)
  Counter evaluations;
  KeyLookupMetrics lookups;
  Counter entries_proposed;
  Counter entries_applied;
  Counter reads_by_lease;
  Counter reads_by_index;
  Counter read_indexes;  // given to followers
  Counter row_fetches;
  Counter writes_held;    // had to wait because flushes lagged
  Counter writes_behind;  // had to wait because too much was proposed and not committed
  Counter chunk_bytes;    // of long strings, proposed in chunks
  Counter leader_changes;
  Counter indeterminate;
  Counter lock_waits;                 // commands and transactions that have waited for a transaction across ranges
  HotLocks hot_locks;                 // on the range loop only
  DurationHistogram commit_duration;  // proposal to commit, on the leader
  DurationHistogram apply_duration;   // of the entries that one step of a core has committed
  uint64_t waiting_bytes = 0;         // of all commands that wait in replicas; on the range loop only
};

// All calls on the range loop.
class ReplicaHost {
 public:
  virtual ~ReplicaHost() = default;
  virtual const Loop& loop() const = 0;
  virtual uint32_t level() const = 0;  // of the cluster
  virtual Duration wait_for_leader() const = 0;
  virtual storage::SharedLog& log() = 0;
  virtual const consensus::LivenessView& liveness() const = 0;
  // The replica has work for the end of this turn: the host calls end_turn() on it, in range order.
  virtual void touch(Replica& replica) = 0;
  virtual void await_log(Replica& replica) = 0;  // log_durable() shall be called once, when more of the log is durable
  virtual std::shared_ptr<const SubscriberCounts> audience() const = 0;
  // In the order of the evaluations. `client_node` has the connection; 0: this one. It calls no replica.
  virtual void send_notices(RangeId range, NodeId client_node, Notices notices) = 0;
  virtual bool takes_messages() const = 0;  // false: PUBLISH is refused
  virtual void send(NodeId to, RangeId range, ReplicaId from, ReplicaId to_replica,
                    const consensus::Message& message) = 0;
  virtual void deliver(const ReplyTarget& target, std::string_view reply) = 0;
  // The forwarded command stands in a queue that moves, so its node shall go on waiting. It calls no replica.
  virtual void still_queued(const ReplyTarget& target) = 0;
  // A command that certainly had no effect here: to whoever leads now. Called in order of arrival.
  virtual void redispatch(const CommandCall& call, RangeId range) = 0;
  // In the same order: a command of this node that gets `reply` if the entry in doubt commits, and else runs again.
  virtual void doubt(const CommandCall& call, RangeId range, const InDoubtWrite& doubt, std::string reply) = 0;
  // The script goes back to its origin (leaving.h). Later commands of its connection must not run before it.
  virtual void hold_behind(const ReplyTarget& script, RangeId range) = 0;
  // Its indexes may need work; with `all` also a pass through its keys. It calls no replica.
  virtual void maintain_indexes(RangeId range, bool all) = 0;
  virtual void status_changed(Replica& replica) = 0;  // role, term, leader or configuration
  virtual void need_snapshot(Replica& replica, const consensus::NeedSnapshot& need) = 0;
  virtual void applied(Replica& replica, std::string_view operations) = 0;  // after the tablet, in log order
  virtual void marked(Replica& replica, uint64_t cut) = 0;                  // the newest applied entry is its mark
  // The replica has reached an entry that splits it. The host splits the tablet, and calls Applier::end_reshape().
  virtual void split(Replica& replica, const sharding::RangeDescriptor& order, const storage::AppliedPosition& at) = 0;
  virtual void request(std::string_view encoded, const ReplyTarget& target) = 0;  // of an operator, to group 0
  virtual void event(Replica& replica, const consensus::Event& event) = 0;
  virtual void replica_failed(Replica& replica, const Error& error) = 0;
  virtual bool has_room() const = 0;              // false: disk full, new writes are refused
  virtual bool has_memory_for_large() const = 0;  // false sooner: writes above batch_bytes_max wait, others go on
  virtual bool has_memory() const = 0;            // false: flushes lag, new writes wait for resume_held()
  // False: the same, or they wait a moment, to keep the pace of flushes, here and on the followers.
  virtual bool admits_writes(Replica& replica) = 0;
  virtual void wrote(Replica& replica, size_t bytes) = 0;  // a write was let through: so many bytes of operations
  virtual ReplicaMetrics& metrics() = 0;
  virtual RowSteps& row_steps() = 0;
};

}  // namespace cairn::server
