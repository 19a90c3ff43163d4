// A store's part in the account of the disk (storage/io/disk_account.h): what it needs there, and how it frees room.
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

// Thread safety: the loop. Ownership: the store's.
// Invariant: at most one compaction for room is under way, and reclaims() tells of it.
class StoreSpace {
 public:
  using Tablets = std::map<RangeId, std::shared_ptr<TabletImpl>>;
  struct Needs {
    uint64_t merge_bytes = 0;     // What a compaction of the worst tablet takes beside its inputs.
    uint64_t manifest_bytes = 0;  // About the size of a manifest that is written anew.
  };
  struct News {
    uint64_t room_bytes = 0;  // Strategies take this for the free space.
    bool full = false;
    bool overdrawn = false;  // See DiskAccount.
  };

  // `is_changing` says whether a range is being split, merged or replaced.
  StoreSpace(StoreImpl& store, const Tablets& tablets, std::function<bool(RangeId)> is_changing)
      : store_(store), tablets_(tablets), is_changing_(std::move(is_changing)) {}

  // For the store's owner.
  Needs needs() const;  // It is cheap while no SSTable comes or goes.
  // While room is short, one tablet at a time is compacted as on request, first the one that gains most. On a full disk
  // the strategies wait. Call it several times a second. True: such a compaction is under way.
  bool follow(const News& news);
  // Frees the files of a stale tablet. Like a condemned one it serves nothing until a snapshot is installed, and after
  // a start it is empty. One durable manifest edit. kUnavailable: it is being split, merged or replaced.
  Result<void> give_up(RangeId range, const std::string& why);

  // For the store and its tablets.
  bool disk_is_full() const { return news_ && news_->full; }
  bool reclaims() const { return reclaims_; }
  uint64_t room_bytes() const;  // The room of which the owner has told last, or else the free space.
  std::optional<TempBytes> claim_for(const CompactionPlan& plan, uint64_t bytes) const;
  void make_room_for_edit() const;  // Of the manifest.
  void hurry_deletions() const;
  void tables_changed() { needs_.reset(); }

 private:
  uint64_t avoidable_debt(const TabletImpl& tablet) const;
  void reclaim_best(uint64_t share);
  void reclaimed(RangeId range, bool succeeded);

  StoreImpl& store_;
  const Tablets& tablets_;
  std::function<bool(RangeId)> is_changing_;
  mutable std::optional<Needs> needs_;
  std::optional<News> news_;
  bool reclaims_ = false;
  // The deletions and the avoidable debt that the tablet had when its compaction began.
  uint64_t deletions_before_ = 0, debt_before_ = 0;
  Instant look_at_ = 0;
  // The gain that a tablet still seemed to offer after its compaction. Estimates err, and must not keep the disk busy.
  std::map<RangeId, uint64_t> illusions_;
  std::optional<RangeId> failed_;  // The last compaction of this tablet has failed, so any other one comes first.
};

}  // namespace cairn::storage
