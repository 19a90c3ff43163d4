// Decides when a node lets writes through, by the room on the disk, the memory, the pace of flushes and of feeds, and
// size limits.
#pragma once

#include "server/ranges/ranges.h"
#include "server/replica/commit/replica_host.h"
#include "storage/tablet/write_pacer.h"

namespace cairn::server {

// Whether the follower can go on from the leader's log, without a snapshot.
bool can_catch_up_from_log(const Replica& leader, const consensus::PeerStatus& peer);

class SizeLimits;

class WriteAdmission final : DataPlanePart, public ReplicaAdmission {
 public:
  WriteAdmission(const DataPlanePart& part, const NodeStorage& storage, const Ranges& ranges, SizeLimits& size_limits)
      : DataPlanePart(part), storage_(storage), ranges_(ranges), size_limits_(size_limits) {}

  // ReplicaAdmission
  bool has_room() const override;
  DeletionRoom deletion_room() const override;
  bool has_ample_room(uint64_t bytes) const override;
  EntryVerdict admit_by_size(const Replica& leader, const EntryDemand& entry) const override;
  bool must_wait_for_disk(const Replica& leader, uint64_t bytes) const override;
  bool has_memtable_capacity() const override;
  bool has_memory_for_large_write() const override;
  bool admit_or_hold_writes(Replica& replica) override;
  void wrote(Replica& replica, size_t bytes) override;

  void resume_held_writes();   // Lets the replicas go on with the writes that they have held.
  double write_delay() const;  // The delay of writes that lets the flushes keep up, in nanoseconds for each byte.

  // Whether a local follower accepts these log entries. It does not if its flushes lag, or if its disk is full and the
  // other replicas can commit without it. It also drops the entries that its disk cannot take. The leader then sends
  // them again.
  bool has_space_for_append(const Replica& replica, consensus::AppendRequest& append);
  // Whether a local leader should hold this message back, because the follower has no room for its log entries.
  bool should_skip_append_to_full_disk(RangeId range, NodeId to, const consensus::Message& message) const;

 private:
  DiskRoom room_of_needed_followers(const Replica& leader) const;
  size_t count_storable_entries(const std::vector<consensus::Entry>& entries);
  bool accepts_append(const Replica& replica, uint64_t bytes);
  double follower_write_delay(const Replica& replica) const;
  bool has_quorum_without_self(const Replica& replica) const;
  bool admit_at_limited_rate(uint64_t bytes);

  const NodeStorage& storage_;
  const Ranges& ranges_;
  SizeLimits& size_limits_;
  storage::WritePacer pacer_{kMillisecond};
  bool memory_stalled_ = false;  // Writes are waiting for memory.
  bool pacing_ = false;          // A timer will call resume_held_writes().
  Instant trickled_until_ = 0;   // The rate limit for appends on a full disk is used up until this time.
  // The bytes of accepted entries that the log may not have stored yet, so that the disk account lacks them. The older
  // ones are stored once the log is durable up to `older_end`.
  struct {
    uint64_t older = 0, newer = 0, older_end = 0;
  } unstored_;
  RangeId resumed_first_;  // The next pass of resume_held_writes() begins after this range.
};

}  // namespace cairn::server
