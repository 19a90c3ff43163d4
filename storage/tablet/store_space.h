// Reports how much disk space a tablet store needs (see storage/io/disk_account.h), and frees space when it runs low.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "base/result.h"
#include "base/temp_bytes.h"
#include "base/types.h"

namespace cairn::storage {

struct CompactionPlan;
class StoreImpl;
class TabletImpl;

// Invariant: at most one compaction to reclaim space runs at a time, and reclaims() is true while it does. The store
// owns this object, and uses it only on the event loop.
class StoreSpace {
 public:
  using Tablets = std::map<RangeId, std::shared_ptr<TabletImpl>>;
  struct Needs {
    uint64_t merge_bytes = 0;     // The temporary space for compacting the tablet that needs the most.
    uint64_t manifest_bytes = 0;  // The estimated size of a rewritten manifest.
  };
  struct DiskStatus {
    uint64_t room_bytes = 0;  // Compaction strategies treat this as the free disk space.
    bool full = false;
    bool overdrawn = false;  // See DiskAccount.
  };

  // `is_changing` says whether a range is being split, merged or replaced.
  StoreSpace(StoreImpl& store, const Tablets& tablets, std::function<bool(RangeId)> is_changing)
      : store_(store), tablets_(tablets), is_changing_(std::move(is_changing)) {}

  // The node calls the next three functions.
  Needs compaction_and_manifest_headroom() const;  // The result is cached until the set of SSTables changes.
  // Call this several times a second. While space is low, it fully compacts one tablet at a time, starting with the one
  // that frees the most. On a full disk, regular compactions pause. Returns whether such a full compaction is running.
  bool update_status_and_reclaim_space(const DiskStatus& status);
  // Deletes the files of a stale tablet, with one durable manifest edit. The tablet then serves nothing until a
  // snapshot is installed, and is empty after a restart. Fails with kUnavailable during a split, merge or snapshot
  // installation.
  Result<void> discard_tablet_data(RangeId range, const std::string& why);

  // The store and its tablets call the remaining functions.
  bool disk_is_full() const { return status_ && status_->full; }
  bool reclaims() const { return reclaims_; }
  uint64_t room_bytes() const;  // Returns the space that the node last reported, or else the file system's free space.
  std::optional<TempBytes> claim_for(const CompactionPlan& plan, uint64_t bytes) const;
  void make_room_for_edit() const;  // Frees enough disk space for a manifest edit.
  void hurry_deletions() const;
  void tables_changed() { needs_.reset(); }

 private:
  uint64_t headroom_saved_by_compaction(const TabletImpl& tablet) const;
  void compact_most_reclaimable(uint64_t min_gain_divisor);
  void finish_space_reclaim(RangeId range, bool succeeded);

  StoreImpl& store_;
  const Tablets& tablets_;
  std::function<bool(RangeId)> is_changing_;
  mutable std::optional<Needs> needs_;
  std::optional<DiskStatus> status_;
  bool reclaims_ = false;
  // The tablet's deletion count and headroom_saved_by_compaction() when its compaction began.
  uint64_t deletions_before_ = 0, merge_bytes_before_ = 0;
  Instant next_check_at_ = 0;
  // The bytes that each tablet still appeared able to free right after its compaction. They are subtracted from later
  // estimates, because a wrong estimate would otherwise compact the same tablet forever.
  std::map<RangeId, uint64_t> estimate_errors_;
  std::optional<RangeId> failed_;  // The last compaction of this tablet has failed, so any other one comes first.
};

}  // namespace cairn::storage
