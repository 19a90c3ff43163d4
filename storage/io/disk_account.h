// The account of a node's disk: what is there, what the node owes, and what is left for writes that add data. Pure.
//
// The rule: such writes are admitted only while the node can pay all its debts. Free space protects nothing from
// another program, so a file, the reserve, holds that much, and gives it up piece by piece. Invariant: only a start
// spends the last Debts::start bytes of the reserve.
#pragma once

#include <cstdint>
#include <optional>

#include "storage/io/disk_claim.h"

namespace cairn::storage {

class DiskAccount {
 public:
  struct Debts {
    uint64_t start = 0;      // What a start writes.
    uint64_t writes = 0;     // The memtables, the next segments of the log, and new manifests.
    uint64_t deletions = 0;  // One round of them: a deletion takes room before a compaction gives any back.
    uint64_t merge = 0;      // What a compaction of the worst tablet takes beside its inputs.
  };
  struct Facts {
    uint64_t free = 0;     // On the file system.
    uint64_t reserve = 0;  // The size of that file.
    uint64_t used = 0;     // All other files of the node.
    Debts debts = {};
    uint64_t claimed = 0;  // Granted and not written yet, but for DiskUse::kOwed.
    uint64_t drawn = 0;    // The same for DiskUse::kOwed. The debts include these bytes.
  };
  struct Limits {
    uint64_t budget = 0;       // For all files of the node together. 0: only the file system bounds them.
    uint64_t volume = 0;       // The size of the file system. 0: it is not known.
    uint64_t reserve_max = 0;  // Free space stands in for the debts above this.
    uint64_t slack = 0;        // It stays free beside each claim, for manifests and other small files.
  };

  explicit DiskAccount(const Limits& limits) : limits_(limits) {}

  void update(const Facts& facts);

  // The file system has refused a write. If it still reports ample free space, a quota is the cause, and the present
  // size of the node's files counts as that quota from now on.
  void note_refused_write();
  bool assumes_quota() const { return quota_.has_value(); }
  // A quota can be raised, and the free space does not show that. If it is worth trying, this is a size of the reserve
  // that does not fit into the assumed quota. The owner measures the quota by growing the reserve to that size, and
  // calls forget_quota() if there is room beyond.
  std::optional<uint64_t> reserve_beyond_quota() const;
  void forget_quota() { quota_.reset(); }

  // The disk is full from when no room is left until 2 % of what the node can use, or 1 GiB, are room again. It can use
  // the space of its own files and the free space, within the budget.
  bool full() const { return full_; }
  uint64_t room() const { return room_ > 0 ? static_cast<uint64_t>(room_) : 0; }  // For writes that add data.
  // The round of deletions is used up, so further ones take the room of the compaction that they need.
  bool overdrawn() const { return room_ < -static_cast<int64_t>(facts_.debts.deletions); }
  uint64_t size() const;  // The smallest of the budget, the quota and the size of the file system.
  const Facts& facts() const { return facts_; }

  bool grants(uint64_t bytes, DiskUse use) const;
  // The size that the reserve should have now. It grows ahead of the debts, and never into what is claimed.
  uint64_t reserve_wanted() const;
  // The size to which the reserve must shrink, so that all claims and `more` bytes fit beside it.
  uint64_t reserve_beside_claims(uint64_t more = 0) const;

  // Returns a description of a violated invariant, or null if all hold. The simulator calls this after every iteration
  // of the event loop.
  [[nodiscard]] const char* check_invariants() const;

 private:
  int64_t available() const;  // The free space and the reserve, within the budget.
  int64_t unclaimed() const;  // The part of available() that no claim needs.
  uint64_t owed() const;

  Limits limits_;
  Facts facts_;  // Its free space is within the quota.
  uint64_t reported_free_ = 0;
  std::optional<uint64_t> quota_;
  int64_t room_ = 0;
  bool full_ = false;
};

}  // namespace cairn::storage
