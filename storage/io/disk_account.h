// Computes how much disk space is left for writes that add data. It performs no I/O.
//
// The node's "debts" are the space that it must still be able to write: for flushes, deletions, one compaction and a
// restart. New data is admitted only while all debts are covered. Other programs could take free space, so a
// preallocated file, the "reserve", holds that much and shrinks on demand. Invariant: only a restart may spend the last
// Debts::start bytes of the reserve.
#pragma once

#include <cstdint>
#include <optional>

#include "storage/io/disk_claim.h"

namespace cairn::storage {

class DiskAccount {
 public:
  struct Debts {
    uint64_t start = 0;      // The bytes that the node writes when it restarts.
    uint64_t writes = 0;     // The memtables, the next segments of the log, and new manifests.
    uint64_t deletions = 0;  // One batch of tombstones, which take space before a compaction frees any.
    uint64_t merge = 0;      // The temporary space for compacting the tablet that needs the most.
  };
  struct Facts {
    uint64_t free = 0;     // The free bytes of the file system.
    uint64_t reserve = 0;  // The size of the reserve file.
    uint64_t used = 0;     // All other files of the node.
    Debts debts = {};
    uint64_t claimed = 0;  // Bytes granted to writers but not written yet, excluding DiskUse::kOwed.
    uint64_t drawn = 0;    // Bytes granted for DiskUse::kOwed but not written yet. The debts include them.
  };
  struct Limits {
    uint64_t budget = 0;       // For all files of the node together. 0: only the file system bounds them.
    uint64_t volume = 0;       // The size of the file system. 0: it is not known.
    uint64_t reserve_max = 0;  // The largest size of the reserve file. Larger debts are covered by free space.
    uint64_t slack = 0;        // Kept free in addition to all claims, for manifests and other small files.
  };

  explicit DiskAccount(const Limits& limits) : limits_(limits) {}

  void recompute_free_space(const Facts& facts);

  // The file system has refused a write. If it still reports ample free space, a quota is the cause, and the present
  // size of the node's files counts as that quota from now on.
  void infer_quota_from_refused_write();
  bool assumes_quota() const { return quota_.has_value(); }
  // An operator may raise the quota, which does not show in the free space. Returns a size of the reserve file that
  // exceeds the assumed quota, if a probe is worthwhile. The caller tries to grow the file to that size, and calls
  // forget_quota() if that succeeds.
  std::optional<uint64_t> reserve_size_to_probe_quota() const;
  void forget_quota() { quota_.reset(); }

  // Becomes true when the debts are no longer covered. To avoid flapping, it stays true until 2 % of the node's usable
  // space, or 1 GiB if that is less, is available again.
  bool full() const { return full_; }
  // Returns the bytes available to writes that add data.
  uint64_t room() const { return room_ > 0 ? static_cast<uint64_t>(room_) : 0; }
  // Whether the space set aside for tombstones is used up. More deletions would then take the space that their own
  // compaction needs.
  bool overdrawn() const { return room_ < -static_cast<int64_t>(facts_.debts.deletions); }
  uint64_t effective_capacity_bytes() const;  // The smallest of the budget, the quota and the size of the file system.
  const Facts& facts() const { return facts_; }

  bool has_space_for(uint64_t bytes, DiskUse use) const;
  // Returns the target size of the reserve file. It is a little above the debts, but the file does not grow into space
  // that writers have claimed.
  uint64_t target_reserve_file_bytes() const;
  // The size to which the reserve must shrink, so that all claims and `more` bytes fit beside it.
  uint64_t max_reserve_bytes_given_claims(uint64_t more = 0) const;

  // Returns a description of a violated invariant, or null if all hold. The simulator calls this after every iteration
  // of the event loop.
  [[nodiscard]] const char* check_invariants() const;

 private:
  int64_t free_bytes_including_reserve() const;  // The free space and the reserve, within the budget.
  int64_t unclaimed_free_bytes() const;          // The part of free_bytes_including_reserve() that no claim needs.
  uint64_t required_headroom_bytes() const;

  Limits limits_;
  Facts facts_;  // The last measurement, with `free` capped by the quota.
  uint64_t reported_free_ = 0;
  std::optional<uint64_t> quota_;
  int64_t room_ = 0;
  bool full_ = false;
};

}  // namespace cairn::storage
