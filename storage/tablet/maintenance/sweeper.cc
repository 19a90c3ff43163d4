#include "storage/tablet/maintenance/sweeper.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/checksum.h"
#include "storage/compaction/sweep.h"
#include "storage/tablet/maintenance/table_samples.h"
#include "storage/tablet/tablet_impl.h"

namespace cairn::storage {
namespace {
constexpr Duration kSweepLookEvery = 5 * kSecond;
// A sweep must free 1/N of a memtable's size. A tablet that receives fewer bytes per period counts as idle.
constexpr uint64_t kGainsPerMemtable = 64;
constexpr uint64_t kMaybeObsoleteShare = 16;  // Sampling starts when 1/N of the SSTable bytes may be obsolete.
constexpr size_t kNotedPrefixBytes = 16U << 10;
constexpr uint32_t kSweepRounds = 3;
constexpr uint64_t kAllDoubted = uint64_t{1} << 56;

// Estimates the bytes under a prefix from the table indexes, accurate to one block per table.
uint64_t estimate_bytes_under_prefix(const Version& version, const std::string& prefix) {
  const std::string behind = behind_prefix(prefix);
  uint64_t bytes = 0;
  for (const Run& run : version.runs) {
    auto i = static_cast<size_t>(
        std::ranges::lower_bound(run.infos, std::string_view(prefix), {}, &SstableInfo::largest) - run.infos.begin());
    for (; i < run.infos.size() && (behind.empty() || run.infos[i].smallest < behind); ++i) {
      const Sstable& table = *run.tables[i];
      bytes += (behind.empty() ? table.data_bytes() : table.bytes_before(behind)) - table.bytes_before(prefix);
    }
  }
  return bytes;
}
}  // namespace

uint64_t Sweeper::min_bytes_to_free() const { return tablet_.store().options().memtable_bytes / kGainsPerMemtable; }

void Sweeper::begin() {
  chosen_.clear();
  flush_awaited_ = {};
  const std::vector<Run>& runs = tablet_.version()->runs;
  const auto has_tombstones = [](const SstableInfo& info) { return info.tombstones > 0; };
  if (runs.empty() || (runs.size() == 1 && std::ranges::none_of(runs.front().infos, has_tombstones))) return;
  maybe_obsolete_ = maybe_obsolete_by_prefixes_ = kAllDoubted;
  schedule_garbage_check();
}

void Sweeper::removed_prefix(std::string_view prefix) {
  recent_.prefix_bytes += prefix.size() + 1;
  if (recent_.prefix_bytes <= kNotedPrefixBytes) recent_.prefixes.emplace_back(prefix);
}

void Sweeper::passed(uint64_t deleted_rows) {
  if (deleted_rows < kPassedMin) return;
  recent_.passed += deleted_rows;
  schedule_garbage_check();
}

void Sweeper::schedule_garbage_check() {
  if ((tablet_.version()->runs.empty() && recent_.passed == 0) || std::exchange(armed_, true)) return;
  tablet_.store().env().loop->run_after(kSweepLookEvery, [weak = std::weak_ptr(self_)] {
    if (const auto self = weak.lock()) (*self)->check_garbage_and_maybe_sample();
  });
}

// Estimates the bytes that recent activity has made obsolete. A write counts as its own size plus an average row, and a
// deletion as one more block.
void Sweeper::estimate_obsolete_bytes(const Recent& recent) {
  const Version& version = *tablet_.version();
  uint64_t row_bytes = 0;
  for (const Run& run : version.runs) {
    for (const SstableInfo& info : run.infos) row_bytes = std::max(row_bytes, info.bytes / (info.entries + 1));
  }
  const uint64_t memtable_bytes = tablet_.store().options().memtable_bytes;
  uint64_t under = recent.prefix_bytes > kNotedPrefixBytes ? memtable_bytes : 0;
  for (const std::string& prefix : recent.prefixes) under += estimate_bytes_under_prefix(version, prefix);
  // Rows under a deleted prefix may also be in a memtable that is being flushed.
  if (!recent.prefixes.empty() && tablet_.view().memtables.size() > 1) maybe_obsolete_ += memtable_bytes;
  maybe_obsolete_by_prefixes_ += under;
  maybe_obsolete_ +=
      under + recent.bytes + recent.rows * row_bytes + recent.deletions * tablet_.store().options().block_bytes;
  passed_ += recent.passed;
}

void Sweeper::check_garbage_and_maybe_sample() {
  CAIRN_ASSERT_MSG(armed_, "one timer runs at a time");
  armed_ = false;
  const Recent recent = std::exchange(recent_, {});
  if (tablet_.unfit()) return;
  estimate_obsolete_bytes(recent);
  if (sampling_ || !chosen_.empty()) return;  // The timer restarts when the sampling or the sweeps end.
  const TabletStoreOptions& options = tablet_.store().options();
  const ReadView view = tablet_.view();
  const bool busy = recent.bytes > min_bytes_to_free();
  // A flush is worthwhile once reads have skipped enough deleted rows: a fraction of the memtable's rows if the tablet
  // is idle, or a multiple under writes.
  const double price = busy ? options.compaction.reads.price : 1 / options.compaction.reads.price;
  const uint64_t passed = busy ? recent.passed : passed_;
  const bool for_reads = passed >= options.compaction.reads.rows_min &&
                         static_cast<double>(passed) >= price * static_cast<double>(view.memtables.front()->rows());
  if (for_reads && view.memtables.front()->deletions() > 0) tablet_.flush();
  const uint64_t bytes = tablet_.table_bytes();
  const uint64_t enough = std::clamp(bytes / kMaybeObsoleteShare, min_bytes_to_free(), options.memtable_bytes);
  const bool flushing = tablet_.view().memtables.size() > 1;
  if (for_reads || (!busy && maybe_obsolete_ >= enough && (flushing || bytes >= min_bytes_to_free()))) {
    rounds_left_ = kSweepRounds;
    gain_min_ = for_reads ? 0 : min_bytes_to_free();
    passed_ = maybe_obsolete_ = maybe_obsolete_by_prefixes_ = 0;
  }
  if (rounds_left_ > 0 && (!busy || for_reads)) {
    if (flushing && !busy) return;  // The timer restarts when the flush ends.
    --rounds_left_;
    return start_sampling_job(false, gain_min_);
  }
  if (busy && maybe_obsolete_by_prefixes_ >= options.memtable_bytes) {
    maybe_obsolete_by_prefixes_ = 0;
    return start_sampling_job(true, options.memtable_bytes);
  }
  if (busy) schedule_garbage_check();
}

void Sweeper::start_sampling_job(bool busy, uint64_t gain_min) {
  CAIRN_ASSERT_MSG(!sampling_ && chosen_.empty(), "samples are drawn beside other samples or sweeps");
  sampling_ = true;
  StoreImpl& store = tablet_.store();
  auto step = [job = std::make_shared<SampleJob>(tablet_.version()), busy, gain_min, life = tablet_.life(),
               loop = store.env().loop, weak = std::weak_ptr(self_)]() -> PacedSlice {
    if (weak.expired()) return {};
    const PacedSlice slice = job->sample_next_table();
    if (slice.more) return slice;
    loop->post([job, busy, gain_min, life, weak] {
      const auto self = weak.lock();
      if (!self) return;
      (*self)->sampling_ = false;
      if ((*self)->tablet_.life() == life) (*self)->choose_tables_to_rewrite(*job, busy, gain_min);
      if ((*self)->chosen_.empty()) (*self)->schedule_garbage_check();
    });
    return slice;
  };
  store.jobs().submit(JobKind::kScan, std::move(step));
}

// Applies the memtables to the sample. Returns true if they make a row obsolete that no SSTable does.
bool Sweeper::mark_rows_hidden_by_memtables(TableSample& sample) const {
  const ReadView view = tablet_.view();
  bool hides = false;
  for (TableSample::Drawn& row : sample.rows) {
    const uint64_t hash = hash64(row.key);
    for (const auto& memtable : view.memtables) {
      uint64_t covered = 0;
      std::string_view value;
      const MemtableAnswer answer = find_in_memtable(*memtable, row.key, hash, covered, value);
      if (answer == MemtableAnswer::kNothing) continue;
      hides = hides || row.fate == RowFate::kLives;
      const RowFate fate = answer == MemtableAnswer::kFound ? RowFate::kOverwritten : RowFate::kDeleted;
      row.fate = std::max(row.fate, covered != 0 ? RowFate::kPrefixDeleted : fate);
    }
  }
  return hides;
}

void Sweeper::choose_tables_to_rewrite(SampleJob& job, bool busy, uint64_t gain_min) {
  CAIRN_ASSERT_MSG(chosen_.empty(), "tables were chosen while samples were drawn");
  if (tablet_.unfit()) return;
  if (job.error) return tablet_.report_corruption(*job.error);
  bool needs_flush = false;
  for (TableSample& sample : job.samples) {
    const bool by_memtables = mark_rows_hidden_by_memtables(sample);
    if (!has_enough_garbage_to_rewrite(sample, busy, tablet_.store().options().compaction.space)) continue;
    const uint64_t gone = sample.estimate_obsolete_bytes(RowFate::kOverwritten);
    chosen_.push_back({sample.table, sample.bytes - gone, gone});
    needs_flush = needs_flush || by_memtables;
  }
  if (chosen_.empty() || obsolete_bytes() < gain_min) {
    chosen_.clear();
    if (!busy) rounds_left_ = 0;
    return;
  }
  if (needs_flush) {
    flush_awaited_ = tablet_.applied().index;
    tablet_.flush();
  }
  tablet_.maybe_compact();
}

// Sweeps the oldest table first, so that tombstones in newer ones can then be dropped. A table stays queued until it is
// gone, because its sweep may fail.
std::optional<CompactionPlan> Sweeper::pick(const LsmView& view) {
  if (chosen_.empty() || tablet_.flushed().index < flush_awaited_) return std::nullopt;
  for (; !chosen_.empty(); chosen_.pop_back()) {
    if (auto plan = plan_garbage_rewrite_of_table(view, chosen_.back().table, chosen_.back().bytes_left)) return plan;
  }
  schedule_garbage_check();
  return std::nullopt;
}

uint64_t Sweeper::obsolete_bytes() const {
  uint64_t bytes = 0;
  for (const Chosen& chosen : chosen_) bytes += chosen.bytes_gone;
  return bytes;
}

}  // namespace cairn::storage
