#include "storage/tablet/store_space.h"

#include <algorithm>
#include <functional>
#include <numeric>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "storage/compaction/full.h"
#include "storage/tablet/tablet_impl.h"

namespace cairn::storage {
namespace {
constexpr Duration kReclaimCheckInterval = 250 * kMillisecond;
constexpr Duration kReclaimPauseAfterFailure = 2 * kSecond;
// A tablet is rewritten only if that frees more than 1/N of its bytes. The scarcer space is, the smaller the gain may
// be.
constexpr uint64_t kGainShareIfLow = 8, kGainShareIfFull = 64, kGainShareIfOverdrawn = 512;
constexpr uint64_t kManifestBytesOfTable = 256;
// A full compaction that lacks the space to merge all sorted runs at once merges them in groups.
constexpr size_t kRunsOfGroup = 4;

// Returns the temporary disk space that a compaction of the tablet needs. An input SSTable is deleted only after its
// last row is copied, so one table per merged run coexists with the output table. Time windows are never merged with
// each other, so only the largest one counts.
uint64_t compaction_temp_bytes(const TabletImpl& tablet, const CompactionOptions& options) {
  const StrategyKind kind = std::get<0>(tablet.profile());
  uint64_t window = 0, all = 0;
  std::vector<uint64_t> of_runs;
  for (const Run& run : tablet.version()->runs) {
    uint64_t largest = 0;
    for (const SstableInfo& info : run.infos) {
      largest = std::max(largest, info.bytes);
      all += info.bytes;
    }
    if (kind == StrategyKind::kTwcs || is_block_run(run.number)) {
      window = std::max(window, largest);
    } else {
      of_runs.push_back(largest);
    }
  }
  std::ranges::sort(of_runs, std::greater());
  of_runs.resize(std::min(of_runs.size(), kRunsOfGroup));
  const uint64_t inputs = std::accumulate(of_runs.begin(), of_runs.end(), uint64_t{0});
  return std::min(all, std::max(inputs, window) + options.table_bytes_max(kind));
}

uint64_t mean_row_bytes(const Version& version) {
  uint64_t bytes = 0, rows = 0;
  for (const Run& run : version.runs) {
    for (const SstableInfo& info : run.infos) {
      bytes += info.bytes;
      rows += info.entries - std::min(info.entries, info.tombstones);
    }
  }
  return bytes / std::max<uint64_t>(rows, 1);
}

// Estimates the bytes that a flush followed by a full compaction would free.
uint64_t reclaimable_bytes(const TabletImpl& tablet) {
  const Amplification bytes = tablet.stats().amplification;
  uint64_t gain = bytes.total_bytes - std::min(bytes.total_bytes, bytes.live_bytes);
  for (const Run& run : tablet.version()->runs) {
    for (const SstableInfo& info : run.infos) gain += info.dead_bytes;
  }
  const uint64_t deletions_in_memory = tablet.view().memtables.front()->deletions();
  return gain + std::min(deletions_in_memory * mean_row_bytes(*tablet.version()), bytes.live_bytes);
}
}  // namespace

StoreSpace::Needs StoreSpace::compaction_and_manifest_headroom() const {
  if (needs_) return *needs_;
  Needs needs;
  for (const auto& [range, tablet] : tablets_) {
    needs.merge_bytes = std::max(needs.merge_bytes, compaction_temp_bytes(*tablet, store_.options().compaction));
    needs.manifest_bytes += kManifestBytesOfTable;
    for (const Run& run : tablet->version()->runs) needs.manifest_bytes += run.infos.size() * kManifestBytesOfTable;
  }
  needs_ = needs;
  return needs;
}

uint64_t StoreSpace::room_bytes() const {
  if (status_) return status_->room_bytes;
  const auto free = store_.shared()->fs->free_bytes(store_.shared()->sst_dir);
  return free ? *free : UINT64_MAX;
}

// Full compactions and rewrites of mostly obsolete tables are known to free space, so they may use the reserve file.
std::optional<TempBytes> StoreSpace::claim_for(const CompactionPlan& plan, uint64_t bytes) const {
  if (const ClaimDisk& claim = store_.env().claim) {
    const bool frees = plan.strategy == kFullCompaction || plan.swept_to_bytes;
    return claim(bytes, frees ? DiskUse::kFreeing : DiskUse::kCompaction);
  }
  return room_bytes() < bytes ? std::nullopt : std::optional(TempBytes());
}

// Even a claim of zero bytes shrinks the reserve file until there is space for small files.
void StoreSpace::make_room_for_edit() const { (void)claim_owed(store_.env().claim, 0); }

void StoreSpace::hurry_deletions() const { store_.shared()->deleter->hurry(); }

bool StoreSpace::update_status_and_reclaim_space(const DiskStatus& status) {
  const bool was_full = disk_is_full();
  status_ = status;
  if (status.full != was_full) {
    estimate_errors_.clear();
    for (const auto& [range, tablet] : tablets_) status.full ? tablet->flush() : tablet->maybe_compact();
  }
  if (!status.full && status.room_bytes >= store_.options().compaction.space.reserve_bytes) return false;
  hurry_deletions();
  // If nothing is reclaimed, deletions go on beyond their reserve. So that answer must not be outdated then.
  const bool is_urgent = status.overdrawn && !failed_;
  if (!reclaims_ && (is_urgent || store_.env().clock->now() >= next_check_at_))
    compact_most_reclaimable(status.overdrawn ? kGainShareIfOverdrawn
                             : status.full    ? kGainShareIfFull
                                              : kGainShareIfLow);
  return reclaims_;
}

// Returns by how much a full compaction would lower compaction_temp_bytes(). The node holds that space back, so
// lowering it helps a full disk as much as deleting data. Many runs can be merged in groups, but splitting one large
// table is possible only if it fits on the disk twice.
uint64_t StoreSpace::headroom_saved_by_compaction(const TabletImpl& tablet) const {
  if (!disk_is_full()) return 0;
  const CompactionOptions& options = store_.options().compaction;
  const uint64_t owed = compaction_temp_bytes(tablet, options);
  const StrategyKind kind = std::get<0>(tablet.profile());
  const uint64_t avoidable =
      owed - std::min(owed, uncut_table_bytes_max(options, kind) + options.table_bytes_max(kind));
  if (avoidable == 0 || tablet.version()->runs.size() > 2) return avoidable;
  const auto free = store_.shared()->fs->free_bytes(store_.shared()->sst_dir);
  return free && *free >= owed ? avoidable : 0;
}

void StoreSpace::compact_most_reclaimable(uint64_t min_gain_divisor) {
  CAIRN_ASSERT_MSG(!reclaims_, "one tablet at a time is compacted for room");
  next_check_at_ = store_.env().clock->now() + kReclaimCheckInterval;
  TabletImpl* best = nullptr;
  std::pair<bool, uint64_t> best_rank;
  for (const auto& [range, tablet] : tablets_) {
    if (tablet->version()->runs.empty() || tablet->unfreezable() || !tablet->writable()) continue;
    const auto estimate_error = estimate_errors_.find(range);
    const uint64_t seen = reclaimable_bytes(*tablet) + headroom_saved_by_compaction(*tablet);
    const uint64_t gain = seen - std::min(seen, estimate_error == estimate_errors_.end() ? 0 : estimate_error->second);
    const std::pair rank(range != failed_, gain);
    const uint64_t least = disk_is_full() ? 0 : store_.options().memtable_bytes / kGainShareIfLow;
    if (gain <= std::max(least, tablet->table_bytes() / min_gain_divisor) || (best != nullptr && rank <= best_rank))
      continue;
    best = tablet.get();
    best_rank = rank;
  }
  if (best == nullptr) return;
  reclaims_ = true;
  deletions_before_ = best->stats().deletions;
  merge_bytes_before_ = headroom_saved_by_compaction(*best);
  best->compact([this, range = best->range(), alive = store_.alive()](const Result<void>& result) {
    if (!alive.expired()) finish_space_reclaim(range, result.has_value());
  });
}

void StoreSpace::finish_space_reclaim(RangeId range, bool succeeded) {
  CAIRN_ASSERT(reclaims_);
  reclaims_ = false;
  failed_ = succeeded ? std::nullopt : std::optional(range);
  next_check_at_ = store_.env().clock->now() + (succeeded ? 0 : kReclaimPauseAfterFailure);
  // Whatever still looks reclaimable is an estimation error, except for rows deleted during the compaction.
  if (const TabletImpl* tablet = store_.find_impl(range); succeeded && tablet != nullptr) {
    const uint64_t left = reclaimable_bytes(*tablet);
    const uint64_t later = (tablet->stats().deletions - deletions_before_) * mean_row_bytes(*tablet->version());
    const uint64_t debt = headroom_saved_by_compaction(*tablet);
    estimate_errors_[range] = left - std::min(left, later) + (debt < merge_bytes_before_ ? 0 : debt);
  }
  for (const auto& [id, other] : tablets_) other->maybe_compact();  // Start the compactions that waited for this one.
}

Result<void> StoreSpace::discard_tablet_data(RangeId range, const std::string& why) {
  TabletImpl* tablet = store_.find_impl(range);
  if (tablet == nullptr || is_changing_(range))
    return Error{ErrorCode::kUnavailable, "range " + std::to_string(range.value) + " is being reshaped or replaced"};
  Manifest& manifest = *store_.shared()->manifest;
  std::vector<TabletEdit> edits = manifest.drops_of({range});
  TabletEdit& create = edits.emplace_back();
  create.life = manifest.new_life();
  create.created = range;
  make_room_for_edit();
  const Result<bool> fits = manifest.commit(edits);
  if (!fits && fits.error().code != ErrorCode::kNoSpace) store_.fatal(fits.error());
  if (!fits) return fits.error();
  CAIRN_ASSERT_MSG(*fits, "nobody else replaces the tablet of a range that is being given up");
  const AppliedPosition position = tablet->applied();
  tablet->replace(create.life, std::make_shared<Version>(), position);
  tablet->condemn(position, {ErrorCode::kNoSpace, why});
  hurry_deletions();
  return {};
}

}  // namespace cairn::storage
