// One LSM tree. Internal to storage/. tablet.cc applies and reads, flush.cc writes out,
// fetch.cc reads from disk, full.cc compacts on request, reshape.cc splits and merges,
// ingest.cc takes in ready-made files.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "storage/compaction/plan.h"
#include "storage/memtable/memtable.h"
#include "storage/rows/write_batch.h"
#include "storage/tablet/census.h"
#include "storage/tablet/maintenance/compaction_choice.h"
#include "storage/tablet/maintenance/scan_waste.h"
#include "storage/tablet/maintenance/sweeper.h"
#include "storage/tablet/reads/tablet_reads.h"
#include "storage/tablet/snapshots/tablet_snapshots.h"
#include "storage/tablet/store_impl.h"
#include "storage/tablet/tablet.h"
#include "storage/version/edit.h"
#include "storage/version/empty_stretches.h"

namespace cairn::storage {

inline constexpr uint64_t kSortedOnLoop = 40'000;  // rows of a memtable: 10 ms

class FetchJob;
class FlushJob;
class IngestJob;

// Thread safety: the loop. Jobs hold what they read by shared ownership and come back through a weak
// reference.
class TabletImpl final : public Tablet, public TabletReads, public std::enable_shared_from_this<TabletImpl> {
 public:
  // `rows`: what its SSTables hold, if somebody has counted.
  TabletImpl(StoreImpl& store, RangeId range, uint64_t life, std::shared_ptr<const Version> version,
             const AppliedPosition& flushed, std::optional<RowSum> rows = std::nullopt);
  ~TabletImpl() override;

  Result<void> apply(const AppliedPosition& position, std::string_view operations) override;
  Result<void> apply_part(const AppliedPosition& position, std::string_view operations, size_t first,
                          bool last) override;
  Result<void> apply_state(const AppliedPosition& position, std::string state) override;
  const std::string& state() const override { return state_; }
  const AppliedPosition& applied() const override { return applied_; }
  const AppliedPosition& flushed() const override { return flushed_; }
  Lookup get_hashed(std::string_view row_key, uint64_t hash) override;
  void expect(uint64_t hash, Hint hint) const override {
    hint == Hint::kPlace ? mutable_->prefetch_slot(hash) : void(mutable_->prefetch_entry(hash));
  }
  void expect_rows(std::span<const std::string> row_keys) const override;
  bool scan(std::string_view prefix, std::string_view start_after,
            const std::function<bool(std::string_view, std::string_view)>& visit) override;
  bool scan(const RowPage& page, const std::function<bool(std::string_view, std::string_view)>& visit) override;
  void fetch(FetchRequest request, std::move_only_function<void(Result<FetchResult>)> done) override;
  std::shared_ptr<PinnedRows> pin(std::span<const std::string> prefixes) override;
  void report(PinnedRows& rows) override;
  void flush() override;
  void compact(std::move_only_function<void(Result<void>)> done) override;
  void image(TabletSnapshots::ImageDone done) override { snapshots_.take_image(std::move(done)); }
  void checkpoint(TabletSnapshots::CheckpointDone done) override { snapshots_.take_checkpoint(std::move(done)); }
  void ingest(const AppliedPosition& position, std::vector<std::string> paths,
              std::move_only_function<void(Result<void>)> done) override;
  void examine(const std::string& file) override { snapshots_.check_for_corruption(file); }
  CountedRows counted_rows() const override {
    return census_ ? CountedRows{census_->total(), census_->is_exact() && !unfit()} : CountedRows{};
  }
  void count(std::move_only_function<void(Result<RowSum>)> done) override;
  bool take_due(uint64_t now_ms, size_t rows_max, std::vector<std::string>& keys) override;
  std::string middle_key() const override { return middle_of(*version_); }
  TabletStats stats() const override;
  TreeShape shape() override;
  bool writable() const override { return !stalled_ && !corruption_; }
  std::vector<SstableInfo> tables() const override;
  void set_strategy(StrategyKind kind) override;
  void set_windows(const TimeWindows& windows) override;
  void set_compression(Compression compression) override { compression_ = compression; }

  // For the store.
  uint64_t life() const override { return life_; }
  RangeId range() const { return range_; }
  bool damaged() const { return corruption_.has_value(); }
  std::shared_ptr<const Sstable> table(uint64_t id) const;  // null: not there, or not any more
  uint64_t flushable_bytes() const { return stalled_ ? 0 : mutable_->bytes(); }
  void retire();               // dropped: pending work ends, files go with their last reader
  void close_keeping_files();  // the same, but the files are others' now
  // Nothing is applied any more. `quiet` runs on the loop once all that was lies in SSTables, and no edit of this
  // tablet is under way nor will be; or with what prevents it. One at a time.
  void freeze(std::move_only_function<void(Result<void>)> quiet);
  void thaw();
  std::tuple<StrategyKind, TimeWindows, Compression> profile() const {
    return {choice_.kind(), choice_.windows(), compression_};
  }
  // `rows` is the count of the new version, if somebody knows it.
  void replace(uint64_t life, std::shared_ptr<const Version> version, const AppliedPosition& position,
               std::optional<RowSum> rows = {});
  void set_stored_state(const std::string& state) { state_ = flushed_state_ = state; }  // as the manifest has it
  void report_corruption(const Error& error) override;
  // A `damage` with the code kNoSpace says that the rows were given up, and that nothing is wrong with the disk.
  void condemn(const AppliedPosition& position, const Error& damage);
  void maybe_compact();
  const std::shared_ptr<const Version>& version() const override { return version_; }
  // Rebuilds the version from the same SSTables, after some of their filters were loaded or evicted.
  void refresh_filters() { set_version(make_version(tables_of(*version_), version_->families)); }
  std::optional<Error> unfreezable() const;  // why freeze() must not be called
  std::optional<RowSum> table_rows() const { return census_ ? census_->tables() : std::nullopt; }

  // For its sweeper.
  StoreImpl& store() override { return store_; }
  std::optional<Error> unfit() const override;
  uint64_t table_bytes() const override { return version_->own_bytes; }
  ReadView view() const;  // with the mutable memtable: for the loop only

 private:
  // TabletReads
  const Memtable& mutable_table() const override { return *mutable_; }
  ReadView sealed_view() const override;
  bool nothing_below() const override { return mutable_clear_ != 0 || (sealed_.empty() && version_->runs.empty()); }
  double stored_share() const override;
  Lookup look_up(std::string_view row_key, uint64_t hash, BlockSource& source, RunsProbed& probed,
                 uint64_t& reads) override;
  bool scan_from(BlockSource& source, const RowPage& page, uint64_t steps_max,
                 const std::function<bool(std::string_view, std::string_view)>& visit) override;
  void count_reads(uint64_t reads, const RunsProbed& probed) override;
  void fetch_pinned(FetchRequest request, std::move_only_function<void(Result<FetchResult>)> done) override;

  struct Sealed {
    std::shared_ptr<Memtable> table;
    AppliedPosition position;
    uint64_t clear_sequence = 0;
    Tables output;
    std::string state;
    TempBytes claim = {};  // For its table, until that is written.
  };

  // A compaction on request.
  struct Full {
    LogIndex target;                           // everything up to it lies in SSTables before it begins
    std::optional<std::vector<uint64_t>> ids;  // of the tables that were there then; sorted
    std::vector<std::move_only_function<void(Result<void>)>> done;
  };

  std::shared_ptr<Memtable> new_memtable(bool keep_order = false) {
    return std::make_shared<Memtable>(next_memtable_++, keep_order, store_.slabs());
  }
  void apply_op(const Op& op, uint64_t hash, uint64_t sequence, uint64_t time_ms);
  void put(const Op& op, uint64_t hash, uint64_t sequence, uint64_t time_ms);
  void remove(const Op& op, uint64_t hash, uint64_t sequence, uint64_t time_ms);
  void new_census(std::optional<RowSum> rows);
  // Rows that have expired by then may go in compactions.
  uint64_t dead_before_ms() const;
  void account();
  // `dead`: retired tables, and whatever else ends with the version before.
  void set_version(std::shared_ptr<const Version> version, std::vector<std::shared_ptr<const void>> dead = {});

  bool seal();
  void next_flush();
  void build(int attempt);
  void built(const std::shared_ptr<FlushJob>& job, int attempt);
  void wait_durable();
  void commit_flush();
  void flush_committed(Result<bool> result);
  void stall(const Error& error);
  void end_stall();
  // Without an error the compaction only waits for room.
  void compaction_failed(const CompactionPlan& plan, const std::optional<Error>& error);
  void compaction_ended();
  TabletStoreMetrics::Moved& moved_by(const CompactionPlan& plan);
  TabletHealth health() const;
  void start_compaction(CompactionPlan plan);
  OutputPlan output_plan(const CompactionPlan& plan, uint64_t& bytes_in) const;
  void compaction_done(const std::shared_ptr<OutputJob>& job, CompactionPlan plan);
  void commit_compaction(CompactionPlan plan, Tables output, std::optional<std::string> rest);
  void compaction_committed(Result<bool> result, CompactionPlan plan, const TabletEdit& edit, Tables output);
  bool install_compaction(const CompactionPlan& plan, const TabletEdit& edit, Tables output);
  bool start_full();
  void end_full(const Result<void>& result);
  // Of what a flush writes, or a compaction above older runs.
  Compression fast_compression() const { return compression_ == Compression::kZstd ? Compression::kLz4 : compression_; }
  uint64_t estimate_live() const;
  void end_pending(const Error& error);
  void end_life(std::vector<std::shared_ptr<const void>> dead);
  void check_quiet();
  void start_ingest(std::shared_ptr<IngestJob> job, std::move_only_function<void(Result<void>)> done);
  Result<void> ingested(IngestJob& job);

  void submit_fetch(std::shared_ptr<FetchJob> job);
  void fetched(const std::shared_ptr<FetchJob>& job);
  void account_for(FetchJob& job);
  void fetch_anew(const std::shared_ptr<FetchJob>& job, bool seal);

  StoreImpl& store_;
  RangeId range_;
  uint64_t life_;
  bool dropped_ = false;
  uint64_t next_memtable_ = 1;
  std::shared_ptr<Memtable> mutable_;
  uint64_t mutable_clear_ = 0;   // sequence of the newest clear in the mutable memtable; 0 = none
  uint64_t clear_sequence_ = 0;  // everything older is gone, wherever it still lies
  std::vector<Sealed> sealed_;   // oldest first; few, and an empty deque takes 600 bytes
  std::shared_ptr<const Version> version_;
  uint64_t hot_life_;  // of what HotRows holds of version_ as it shows through clear_sequence_
  AppliedPosition applied_, flushed_;
  std::string state_, flushed_state_;
  std::unique_ptr<TabletCensus> census_;                // null: no rows are counted
  uint64_t next_dead_ms_ = ~0ull;                       // then some table may be dropped
  int64_t accounted_bytes_ = 0, accounted_sealed_ = 0;  // what the store was told

  bool flushing_ = false;
  bool stalled_ = false;       // the flush of sealed_.front() waits for its next try
  bool out_of_space_ = false;  // ... for want of space
  TimerId retry_timer_ = 0;
  BackgroundErrors flush_errors_, compaction_errors_;
  TimerId compaction_timer_ = 0;  // until it fires no compaction begins
  CompactionChoice choice_;
  Compression compression_;
  bool compacting_ = false;
  Instant compaction_began_ = 0, flush_began_ = 0;  // of the one under way
  TempBytes uninstalled_;                           // of the output that is being committed
  bool committing_ = false;                         // the edit of a compaction is under way
  bool frozen_ = false;
  std::move_only_function<void(Result<void>)> quiet_;  // asked for by freeze(), not yet answered
  // Of the output that is being committed: they go into the cache with it.
  std::vector<std::pair<std::shared_ptr<TableBlocks>, KeptBlock>> kept_blocks_;
  std::vector<Full> full_;                      // one after the other; few
  Amplification amplification_;                 // without what stats() counts
  mutable std::optional<uint64_t> live_bytes_;  // estimate for the present version, once it was asked for
  mutable uint64_t live_time_ms_ = 0;           // when it was that
  std::optional<TreeShape> shape_;              // likewise
  uint64_t shape_time_ms_ = 0;                  // when it was that
  std::vector<uint64_t> reshaped_;  // tables that the strategy before has left, until the present one wants nothing
  ScanWaste waste_;
  EmptyStretches empty_stretches_;
  Sweeper sweeper_{*this};
  TabletSnapshots snapshots_{*this, flushed_state_};
  std::optional<Error> corruption_;
  uint64_t corrupt_since_ms_ = 0;  // wall clock
};

// Whether the disk has room for an incremental compaction up to its end. One that stops half way would leave the disk
// without room for any other. `beside` more bytes have to fit too.
bool chain_fits(const TabletImpl& tablet, const CompactionPlan& plan, const ClaimDisk& claim, uint64_t beside = 0);

}  // namespace cairn::storage
