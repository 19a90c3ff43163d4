// What a replica needs of its node.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/metrics.h"
#include "base/result.h"
#include "base/types.h"
#include "consensus/message.h"
#include "server/call/command_call.h"
#include "server/call/in_doubt_write.h"
#include "server/call/loop.h"
#include "server/replica/admission/disk_room.h"
#include "server/replica/commit/lock_contention_stats.h"

namespace cairn::storage {
struct AppliedPosition;
class SharedLog;
}  // namespace cairn::storage

namespace cairn::sharding {
struct RangeDescriptor;
}  // namespace cairn::sharding

namespace cairn::consensus {
class LivenessView;
struct Event;
struct NeedSnapshot;
}  // namespace cairn::consensus

namespace cairn::server {

class Replica;
class ConvergentRowSteps;

// Counters of all replicas of a node. Single writer: the range loop.
struct ReplicaMetrics {
  Counter writes_acked;  // Acknowledged commands with effects (cairn_log_writes_acked_total).
  Counter evaluations;
  KeyLookupMetrics lookups;
  Counter entries_proposed;
  Counter entries_applied;
  Counter reads_by_lease;
  Counter reads_by_index;
  Counter reads_by_witness;
  Counter read_indexes;  // Read indexes that were given to followers.
  Counter row_fetches;
  Counter writes_held;    // Writes that had to wait because flushes, eviction or a feed lagged.
  Counter writes_behind;  // Writes that had to wait because too much was proposed and not committed.
  Counter chunk_bytes;    // Bytes of long strings that were proposed in chunks.
  Counter script_runs;    // Runs of scripts in the background.
  Counter write_holds;    // Background runs for which all other writes of a range had to wait.
  Counter leader_changes;
  Counter indeterminate;
  Counter feed_events, feed_gaps;  // Events that were queued for feeds, and queues that were dropped at their limit.
  Counter lock_waits;              // Commands and transactions that have waited for a transaction across ranges.
  LockContentionStats hot_locks;  // The keys whose locks were waited for most often. Only the range loop may read this.
  DurationHistogram commit_duration;  // The time from the proposal of an entry to its commit, on the leader.
  DurationHistogram apply_duration;   // The time to apply the entries that were committed together.
  uint64_t waiting_bytes = 0;        // The size of all commands that wait in replicas. Only the range loop may read it.
  uint64_t pending_bytes = 0;        // The effects that leaders have evaluated and not committed. Likewise.
  Instant weak_write_at = 0;         // When a leader last had a write with the consistency ONE. Likewise.
  Instant next_scan_page_at = 0;     // No OrphanedChunkScan of this node reads a page before this time. Likewise.
  std::weak_ptr<void> reserve_turn;  // Alive while a deletion stages rows in the reserve of a full disk. Likewise.
};

// Takes the replies of a replica, and the commands that it cannot run. RangeRouter implements it.
class ReplicaReplies {
 public:
  virtual ~ReplicaReplies() = default;
  virtual void deliver(const ReplyTarget& target, std::string_view reply) = 0;
  // Tells the forwarding node that its command is in a queue that makes progress, so that it does not time out. The
  // host calls no replica inside this call.
  virtual void send_queued_keepalive(const ReplyTarget& target) = 0;
  // Hands a command that certainly had no effect here to whoever leads now. Calls come in the order of arrival.
  virtual void redispatch(const CommandCall& call, RangeId range) = 0;
  // Hands over a command of this node whose log entry may or may not commit. It gets `reply` if the entry commits, and
  // runs again otherwise. Calls come in the order of arrival, together with those of redispatch().
  virtual void resolve_in_doubt_write(const CommandCall& call, RangeId range, const InDoubtWrite& doubt,
                                      std::string reply) = 0;
  // Reports that a script returns to the client's node, to run as a transaction across ranges (leaving.h). Later
  // commands of its connection must not run before it.
  virtual void hold_behind(const ReplyTarget& script, RangeId range) = 0;
  // Hands a command that concerns several ranges to the node, which answers it. The node may call any replica inside
  // this call.
  virtual void run_on_node(const CommandCall& call, Replica& leader) = 0;
};

// Tells a replica whether the node can take more writes. WriteAdmission implements it.
class ReplicaAdmission {
 public:
  virtual ~ReplicaAdmission() = default;
  virtual bool has_room() const = 0;  // False: the disk is full, and new writes are refused.
  virtual DeletionRoom deletion_room() const = 0;
  // True: every disk of the cluster has room for an entry of this size, so admit_by_size() would admit it.
  virtual bool has_ample_room(uint64_t bytes) const = 0;
  // Compares the entry with the room on this node's disk, and on the disks of the followers that its commit needs.
  virtual EntryVerdict admit_by_size(const Replica& leader, const EntryDemand& entry) const = 0;
  // True: an entry of this size waits until less is uncommitted, or until a full disk has freed space for deletions.
  virtual bool must_wait_for_disk(const Replica& leader, uint64_t bytes) const = 0;
  // False: writes above batch_bytes_max have to wait. This turns false sooner than has_memtable_capacity().
  virtual bool has_memory_for_large_write() const = 0;
  // False: flushes lag, and new writes wait for Replica::resume_held().
  virtual bool has_memtable_capacity() const = 0;
  // False: new writes have to wait, because memory is short or to keep the pace of flushes here and on the followers.
  virtual bool admit_or_hold_writes(Replica& replica) = 0;
  // Reports a write that was admitted, with the size of its operations.
  virtual void wrote(Replica& replica, size_t bytes) = 0;
};

// The node as a replica sees it: scheduling, the shared log, the network, and a receiver for its events. ReplicaDriver
// implements it. Thread safety of all three interfaces: on the range loop.
class ReplicaHost {
 public:
  virtual ~ReplicaHost() = default;
  virtual const Loop& loop() const = 0;
  virtual uint32_t level() const = 0;  // The cluster level, which says what formats may be used.
  virtual Duration wait_for_leader() const = 0;
  virtual Duration wait_for_outcome() const = 0;
  // A leader's lease counts only if it lasts beyond the returned time. That excludes promises from before a jump of the
  // clock. If reads may not use leases, only the sole voter of a range has a lease that is long enough for them.
  virtual Instant leases_void_until(bool for_reads) const = 0;
  // Has a quorum confirm that the replica still leads. ProposalBatcher::round_done() follows, unless the leadership
  // ends.
  virtual void confirm_round(Replica& leader, uint64_t round) = 0;
  virtual storage::SharedLog& log() = 0;
  virtual const consensus::LivenessView& liveness() const = 0;
  // Asks the host to call end_turn() on the replica at the end of this event loop iteration, in the order of the
  // ranges.
  virtual void schedule_replica(Replica& replica) = 0;
  // Asks for one call of LogDriver::acknowledge_durable_writes(), when more of the log is durable.
  virtual void await_log(Replica& replica) = 0;
  virtual std::shared_ptr<const SubscriberCounts> audience() const = 0;
  // Sends messages and invalidations to their listeners, in the order of the calls. `origin` awaits the reply of the
  // command that caused them. The host calls no replica inside this call.
  virtual void send_notices(RangeId range, const ReplyAddress& origin, Notices notices) = 0;
  virtual bool takes_messages() const = 0;  // False: listeners lag, so PUBLISH is refused.
  virtual void send_consensus_message(NodeId to, RangeId range, ReplicaId from, ReplicaId to_replica,
                                      const consensus::Message& message) = 0;
  // Reports that the indexes of the range may need work, and with `all` a pass through all its keys. The host calls no
  // replica inside this call.
  virtual void maintain_indexes(RangeId range, bool all) = 0;
  // Wakes the publisher of the range's change feed. With `maintains_stream`, this range also creates and trims the
  // feed's stream. The host calls no replica inside this call.
  virtual void schedule_feed_publishing(RangeId range, bool maintains_stream) = 0;
  virtual void status_changed(Replica& replica) = 0;  // Reports a new role, term, leader or configuration.
  virtual void schedule_snapshot_transfer(Replica& replica, const consensus::NeedSnapshot& need) = 0;
  // Reports operations of the system range that the tablet has applied, in the order of the log.
  virtual void applied(Replica& replica, std::string_view operations) = 0;
  // Reports that the entry just applied marks the position of the cluster-wide snapshot `cut` in this range's log.
  virtual void snapshot_replica_at_marker(Replica& replica, uint64_t cut) = 0;
  // Reports that an import or restore had locked the replica's keyspace as of this index of the system range.
  virtual void block_writes_if_metadata_lags(Replica& replica, LogIndex system_index) = 0;
  // The replica has reached an entry that splits it. The host splits the tablet, and calls LogApplier::end_reshape().
  virtual void apply_range_split(Replica& replica, const sharding::RangeDescriptor& order,
                                 const storage::AppliedPosition& at) = 0;
  // Passes the request of an operator to the leader of the system range on this node.
  virtual void request(std::string_view encoded, const ReplyTarget& target) = 0;
  virtual void log_consensus_event(Replica& replica, const consensus::Event& event) = 0;
  virtual void schedule_replica_repair(Replica& replica, const Error& error) = 0;
  virtual ReplicaReplies& replies() = 0;
  virtual ReplicaAdmission& admission() = 0;
  virtual ReplicaMetrics& metrics() = 0;
  virtual ConvergentRowSteps& row_steps() = 0;
};

}  // namespace cairn::server
