#include <algorithm>
#include <cstdlib>

#include "base/assert.h"
#include "storage/compaction/strategy.h"
#include "storage/tablet/snapshots/install.h"
#include "storage/tablet/store_impl.h"
#include "storage/tablet/tablet_impl.h"
#include "storage/version/dump.h"

namespace cairn::storage {
namespace {

constexpr uint64_t kSealAtLeast = 64u << 10;  // the memory budget never makes tables smaller than this
constexpr uint64_t kUnsealedShare = 4;

uint64_t sum_table_bytes(const std::map<RangeId, std::shared_ptr<TabletImpl>>& tablets) {
  uint64_t bytes = 0;
  for (const auto& [range, tablet] : tablets) bytes += tablet->table_bytes();
  return bytes;
}

}  // namespace

std::optional<uint64_t> parse_sstable_name(std::string_view name) {
  if (name.size() != 20 || !name.ends_with(".sst")) return std::nullopt;
  const std::string hex(name.substr(0, 16));
  char* end = nullptr;
  const uint64_t number = std::strtoull(hex.c_str(), &end, 16);
  return *end == '\0' ? std::optional(number) : std::nullopt;
}

Result<std::shared_ptr<Sstable>> open_table(FileSystem& fs, const std::string& path, const SstableInfo& info,
                                            std::shared_ptr<TableCache> cache, FilterAtOpen filter) {
  auto table = Sstable::open(fs, path, info.id, OpenMode::kRead, std::move(cache), filter);
  if (table && info.ingested) (*table)->stamp({info.max_sequence.value, info.max_time_ms});
  return table;
}

Result<std::unique_ptr<TabletStore>> TabletStore::open(Environment env, const std::string& manifest_dir,
                                                       const std::string& sst_dir, const std::string& snap_dir,
                                                       TabletStoreOptions options) {
  CAIRN_TRY_VOID(options.compaction.validate());
  CAIRN_TRY_VOID(options.io.validate());
  auto store = std::make_unique<StoreImpl>(std::move(env), options);
  CAIRN_TRY_VOID(store->opener().open(manifest_dir, sst_dir, snap_dir));
  return std::unique_ptr<TabletStore>(std::move(store));
}

StoreImpl::StoreImpl(Environment env, TabletStoreOptions options)
    : env_(std::move(env)),
      options_(options),
      slabs_(std::make_shared<SlabPool>(options.memtable_bytes)),
      shared_(std::make_shared<StoreShared>()),
      cache_(options.block_cache_bytes),
      hot_rows_(options.hot_row_bytes),
      io_tokens_(std::make_shared<IoTokens>(options.io)),
      block_reads_(*this, env_, options, io_tokens_, [this] { return table_bytes(); }),
      jobs_({env_.background, env_.loop, env_.clock, io_tokens_, self_,
             [this](Duration wait) {
               metrics_.io_waits.add_owned();
               metrics_.io_wait_ns.add_owned(wait);
             }}),
      space_(*this, tablets_,
             [this](RangeId range) { return reshaping_.contains(range) || installations_.is_installing(range); }),
      scrubber_(*this, options.scrub_bytes_per_second) {
  shared_->tables->set_files_max(options.open_tables_max);
  for (const StrategyKind kind : kStrategyKinds) {
    strategies_[static_cast<size_t>(kind)] = make_strategy(kind, options.compaction);
  }
}

StoreImpl::~StoreImpl() {
  if (shared_->deleter) shared_->deleter->close();
}

std::vector<RangeId> StoreImpl::tablets() const {
  std::vector<RangeId> ids;
  for (const auto& [range, tablet] : tablets_) ids.push_back(range);
  return ids;
}

Tablet* StoreImpl::find(RangeId range) { return find_impl(range); }

TabletImpl* StoreImpl::find_impl(RangeId range) {
  const auto it = tablets_.find(range);
  return it == tablets_.end() ? nullptr : it->second.get();
}

Result<Tablet*> StoreImpl::create(RangeId range) {
  CAIRN_TRY_VOID(create_all({&range, 1}));
  return find(range);
}

Result<void> StoreImpl::create_all(std::span<const RangeId> ranges) {
  const auto taken = [](RangeId range) {
    return Error{ErrorCode::kUnavailable, "range " + std::to_string(range.value) + " is being made already"};
  };
  std::vector<TabletEdit> edits;
  for (const RangeId range : std::set(ranges.begin(), ranges.end())) {
    if (tablets_.contains(range)) continue;
    if (reshaping_.contains(range)) return taken(range);
    TabletEdit& edit = edits.emplace_back();
    edit.life = shared_->manifest->new_life();
    edit.created = range;
  }
  if (edits.empty()) return {};
  space_.make_room_for_edit();
  CAIRN_TRY(const bool fits, shared_->manifest->commit(edits));
  if (!fits) return taken(*edits.front().created);  // by an installation that was not reported yet
  for (const TabletEdit& edit : edits) {
    tablets_[*edit.created] =
        std::make_shared<TabletImpl>(*this, *edit.created, edit.life, std::make_shared<Version>(), AppliedPosition{});
  }
  return {};
}

Result<void> StoreImpl::drop_all(std::span<const RangeId> ranges) {
  const std::set<RangeId> all(ranges.begin(), ranges.end());
  for (const RangeId range : reshaping_) {
    if (all.contains(range))
      return Error{ErrorCode::kUnavailable, "range " + std::to_string(range.value) + " is being reshaped"};
  }
  installations_.cancel(all);
  // An installation may have put another tablet there that this store does not know yet.
  if (const auto edits = shared_->manifest->drops_of(all); !edits.empty()) {
    space_.make_room_for_edit();
    CAIRN_TRY(const bool fits, shared_->manifest->commit(edits));
    CAIRN_ASSERT_MSG(fits, "nobody else replaces the tablet of a range that is being dropped");
  }
  for (const RangeId range : all) {
    const auto it = tablets_.find(range);
    if (it == tablets_.end()) continue;
    count_dropped(*it->second);
    it->second->retire();
    tablets_.erase(it);
  }
  return {};
}

void StoreImpl::count_dropped(const TabletImpl& tablet) {
  Amplification counts = tablet.stats().amplification;
  counts.total_bytes = counts.live_bytes = 0;
  dropped_.add(counts);
}

void StoreImpl::install(RangeId range, const std::string& dir, const std::string& manifest,
                        const AppliedPosition& position, std::move_only_function<void(Result<void>)> done) {
  installations_.begin(std::make_shared<InstallJob>(shared_, range, dir, manifest, position, SnapshotFiles::kUnchecked),
                       std::move(done));
}

void StoreImpl::install_checked(RangeId range, const std::string& dir, const std::string& manifest,
                                const AppliedPosition& position, std::optional<RowSum> rows,
                                std::move_only_function<void(Result<void>)> done) {
  installations_.begin(
      std::make_shared<InstallJob>(shared_, range, dir, manifest, position, SnapshotFiles::kChecked, rows),
      std::move(done));
}

Result<void> StoreImpl::install_now(RangeId range, const std::string& dir, const std::string& manifest,
                                    const AppliedPosition& position) {
  InstallJob job(shared_, range, dir, manifest, position, SnapshotFiles::kUnchecked);
  while (job.step()) {
  }
  return installations_.finish(job);
}

Result<void> StoreImpl::condemn(RangeId range, const AppliedPosition& position, const Error& damage) {
  CAIRN_TRY_VOID(create(range));
  tablets_.at(range)->condemn(position, damage);
  return {};
}

// Above the budget the largest memtable is written out; small ones too, but not while others wait for that already.
void StoreImpl::memtable_changed(int64_t delta, int64_t sealed) {
  memtable_bytes_ += static_cast<uint64_t>(delta);
  if (sealed > 0 && sealed_bytes_ == 0) flush_begun_ = env_.clock->now();
  sealed_bytes_ += static_cast<uint64_t>(sealed);
  if (slabs_->lacks() && !touching_slabs_) touch_slabs_ahead();
  if (sealing_posted_ || memtable_bytes_ <= options_.memtable_budget_bytes) return;
  const bool waiting = sealed_bytes_ > 0;
  // Under overload the sealed memtables alone exceed the budget. Sealing each new write would only add tiny runs.
  const bool frees_little = memtable_bytes_ - sealed_bytes_ < options_.memtable_budget_bytes / kUnsealedShare;
  if (waiting && (delta <= 0 || frees_little)) return;
  TabletImpl* largest = nullptr;
  for (const auto& [range, tablet] : tablets_) {
    if (largest == nullptr || tablet->flushable_bytes() > largest->flushable_bytes()) largest = tablet.get();
  }
  if (largest == nullptr || largest->flushable_bytes() == 0) return;
  if (waiting && largest->flushable_bytes() < std::min(kSealAtLeast, options_.memtable_bytes)) return;
  sealing_posted_ = true;  // not from inside apply()
  env_.loop->post([weak = std::weak_ptr(self_), range = largest->range()] {
    const auto self = weak.lock();
    if (!self) return;
    (*self)->sealing_posted_ = false;
    if ((*self)->memtable_bytes_ <= (*self)->options_.memtable_budget_bytes) return;
    if (Tablet* tablet = (*self)->find(range)) tablet->flush();
  });
}

void StoreImpl::memtable_flushed(uint64_t bytes) {
  const Instant now = env_.clock->now();
  flush_rate_.flushed(bytes, now - flush_begun_);
  flush_begun_ = now;
}

WritePressure StoreImpl::write_pressure() const {
  WritePressure pressure;
  pressure.limit_bytes = kMemtableLimit * options_.memtable_budget_bytes;
  pressure.used_bytes = memtable_bytes_;
  pressure.sealed_bytes = sealed_bytes_;
  pressure.unmerged_runs = jobs_.backlog().most_runs();
  if (sealed_bytes_ == 0) return pressure;
  pressure.flushing = env_.clock->now() - flush_begun_;
  pressure.flush_rate = flush_rate_.bytes_per_second();
  return pressure;
}

void StoreImpl::touch_slabs_ahead() {
  touching_slabs_ = true;
  env_.background->submit(JobPriority::kHigh, [slabs = slabs_, loop = env_.loop, weak = std::weak_ptr(self_)] {
    if (slabs->lacks()) slabs->touch_one();
    if (slabs->lacks()) return true;
    loop->post([weak] {
      if (const auto self = weak.lock()) (*self)->touching_slabs_ = false;
    });
    return false;
  });
}

// With rests: steps one after another would be a turn of the loop as long as all of them.
void StoreImpl::tend_cache() {
  constexpr Duration kRest = 100 * kMicrosecond;
  env_.loop->run_after(kRest, [weak = std::weak_ptr(self_)] {
    const auto self = weak.lock();
    if (self && (*self)->cache_care_.step()) (*self)->tend_cache();
  });
}

void StoreImpl::set_strategy(StrategyKind kind) {
  options_.strategy = kind;
  for (const auto& [range, tablet] : tablets_) tablet->set_strategy(kind);
}

void StoreImpl::set_compression(Compression compression) {
  options_.compression = compression;
  for (const auto& [range, tablet] : tablets_) tablet->set_compression(compression);
}

Amplification StoreImpl::amplification() const {
  Amplification all = dropped_;
  for (const auto& [range, tablet] : tablets_) all.add(tablet->stats().amplification);
  return all;
}

uint64_t StoreImpl::table_bytes() const {
  if (!table_bytes_) table_bytes_ = sum_table_bytes(tablets_);
  return *table_bytes_;
}

// A tablet may ask while it is being made or replaced, so the sum is not kept for table_bytes().
SstableWriterOptions StoreImpl::writer_options(Compression compression) const {
  const bool is_large = (table_bytes_ ? *table_bytes_ : sum_table_bytes(tablets_)) > options_.large_blocks_from_bytes;
  return {.block_bytes = options_.block_bytes,
          .filter_bits_per_key = options_.filter_bits_per_key,
          .compression = compression,
          .expiry = options_.expiry,
          .stored_block_bytes = is_large ? 2 * options_.block_bytes : 0,
          .group = options_.families.group};
}

StoreResources StoreImpl::resources() const {
  const TableCache& tables = *shared_->tables;
  return {.cache_bytes = cache_.bytes(),
          .cache_capacity = cache_.capacity(),
          .hot_row_bytes = hot_rows_.bytes(),
          .index_bytes = tables.index_bytes(),
          .job_bytes = jobs_.buffer_bytes() + *shared_->kept_bytes + cache_care_.waiting_bytes(),
          .open_tables = tables.open_files(),
          .closed_tables = tables.closings(),
          .all_index_bytes = filters_.all_bytes(),
          .least_index_bytes = filters_.least_bytes()};
}

void StoreImpl::sample_rates() {
  const TabletStoreMetrics& m = metrics_;
  const uint64_t out = m.bytes_compacted_out.get();
  rates_.sample(env_.clock->now(), {.user_bytes = m.user_bytes.get(),
                                    .written_bytes = m.bytes_flushed.get() + out,
                                    .compaction_bytes = m.bytes_compacted_in.get() + out,
                                    .compaction_ns = m.compaction_ns.get()});
}

StoreGauges StoreImpl::gauges() {
  sample_rates();
  StoreGauges gauges;
  for (const auto& [range, tablet] : tablets_) gauges.tree.add(tablet->shape());
  gauges.temp_bytes = temp_bytes();
  const IoTokens::State io = io_tokens_->state(env_.clock->now());
  gauges.io_rate = io.rate;
  gauges.io_limited = io.limits;
  gauges.cache_packed_bytes = cache_.packed_bytes();
  gauges.cache_unpacked_bytes = cache_.unpacked_bytes();
  gauges.recent_write_amplification = rates_.write_amplification();
  gauges.compaction_bytes_per_second = rates_.compaction_bytes_per_second();
  return gauges;
}

void StoreImpl::release_in_background(std::vector<std::shared_ptr<const void>> owned) {
  if (owned.empty()) return;
  env_.background->submit(JobPriority::kLow, [owned = std::move(owned)]() mutable {
    owned.clear();
    return false;
  });
}

void StoreImpl::fatal(const Error& error) {
  if (failed_) return;
  failed_ = true;
  if (env_.on_fatal) env_.on_fatal(error);
}

Result<std::string> dump_sstable(FileSystem& fs, const std::string& path, bool rows) {
  CAIRN_TRY(const auto table, Sstable::open(fs, path, 0));
  const TableProperties& p = table->properties();
  std::string out = "sstable " + std::to_string(p.info.id) + ": " + std::to_string(p.info.bytes) + " bytes, " +
                    std::to_string(p.blocks) + " blocks, " + std::to_string(p.info.entries) + " rows, " +
                    std::to_string(p.point_tombstones) + " tombstones, " +
                    std::to_string(p.info.tombstones - p.point_tombstones) + " prefix tombstones\n" + "sequences " +
                    std::to_string(p.info.min_sequence.value) + " to " + std::to_string(p.info.max_sequence.value) +
                    ", times " + std::to_string(p.info.min_time_ms) + " to " + std::to_string(p.info.max_time_ms) +
                    "\n";
  const auto printable = [](std::string_view bytes) {
    static constexpr char kHex[] = "0123456789abcdef";
    std::string text;
    for (const char c : bytes) {
      if (c >= ' ' && c <= '~' && c != '\\') {
        text.push_back(c);
      } else {
        text += {'\\', 'x', kHex[static_cast<uint8_t>(c) >> 4], kHex[c & 15]};
      }
    }
    return text;
  };
  out += "keys \"" + printable(p.info.smallest) + "\" to \"" + printable(p.info.largest) + "\"\n";
  for (const auto& t : table->prefixes().list()) {
    out += "delete prefix \"" + printable(t.prefix) + "\" sequence " + std::to_string(t.sequence) + "\n";
  }
  std::string key;
  for (uint32_t b = 0; b < table->blocks(); ++b) {
    const auto block = table->read_block(b);
    if (!block) {
      out += "damage: " + block.error().message + "\n";
      continue;
    }
    for (uint32_t i = 0; rows && i < (*block)->rows(); ++i) {
      const Row row = (*block)->row(i);
      (*block)->key(i, key);
      out += (row.kind == OpKind::kPut ? "put \"" : "delete \"") + printable(key) +
             (row.sequence == kNoSequence ? "\"" : "\" sequence " + std::to_string(row.sequence)) + " time " +
             std::to_string(row.time_ms) + " value \"" + printable(row.value) + "\"\n";
    }
  }
  return out;
}

}  // namespace cairn::storage
