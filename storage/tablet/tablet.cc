#include "storage/tablet/tablet.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/checksum.h"
#include "base/steps.h"
#include "storage/compaction/strategy.h"
#include "storage/tablet/tablet_impl.h"
#include "storage/version/cursors.h"
#include "storage/version/page_reads.h"
#include "storage/version/prefetch.h"

namespace cairn::storage {
namespace {
constexpr ptrdiff_t kPrefetchAhead = 8;  // rows
constexpr size_t kOpsKept = 1 << 14;     // of an unusually large batch the scratch memory is given back

struct HashedOp {
  Op op;
  uint64_t hash;
};
// The tablets of a loop share it, so it stays in the processor's cache.
std::vector<HashedOp>& spare_ops() {
  static thread_local std::vector<HashedOp> memory;
  return memory;
}

bool scan_cached(TabletReads& tablet, const RowPage& page, uint64_t steps_max,
                 const std::function<bool(std::string_view, std::string_view)>& visit) {
  StoreImpl& store = tablet.store();
  PageReads reads(page, store.cache());
  CachedSource source = store.block_reads().source(store.cache(), store.mutable_metrics());
  source.serve_page(reads);
  return tablet.scan_from(source, page, steps_max, visit);
}
}  // namespace

TabletImpl::TabletImpl(StoreImpl& store, RangeId range, uint64_t life, std::shared_ptr<const Version> version,
                       const AppliedPosition& flushed, std::optional<RowSum> rows)
    : store_(store),
      range_(range),
      life_(life),
      version_(std::move(version)),
      hot_life_(store.hot_rows().new_life()),
      applied_(flushed),
      flushed_(flushed),
      choice_(store.options().strategy, {}, store.strategy(store.options().strategy), store.options().compaction),
      compression_(store.options().compression) {
  mutable_ = new_memtable();
  new_census(rows);
  account();
  store_.tables_changed();
  sweeper_.begin();
}

TabletImpl::~TabletImpl() = default;

Result<void> TabletImpl::apply(const AppliedPosition& position, std::string_view operations) {
  return apply_part(position, operations, 0, true);
}

Result<void> TabletImpl::apply_state(const AppliedPosition& position, std::string state) {
  if (position.index < applied_.index) return {};  // replay
  CAIRN_TRY_VOID(apply(position, {}));
  state_ = std::move(state);
  // The entry may have sealed the memtable.
  if (!sealed_.empty() && sealed_.back().position.index == position.index) sealed_.back().state = state_to_persist();
  return {};
}

Result<void> TabletImpl::apply_part(const AppliedPosition& position, std::string_view operations, size_t first,
                                    bool last) {
  if (position.index <= applied_.index) return {};  // replay
  if (frozen_) return Error{ErrorCode::kUnavailable, "range " + std::to_string(range_.value) + " is being reshaped"};
  std::vector<HashedOp> ops = std::move(spare_ops());
  ops.clear();
  uint64_t user_bytes = 0;
  BatchReader reader(operations);
  for (Op op{}; reader.next(op);) {
    user_bytes += op.key.size() + op.value.size();
    const uint64_t hash = hash64(op.key);
    mutable_->prefetch_slot(hash);
    ops.push_back({op, hash});
  }
  if (!reader.ok() || first + ops.size() >= uint64_t{1} << kOrdinalBits) {
    return Error{ErrorCode::kCorruption, "range " + std::to_string(range_.value) + " index " +
                                             std::to_string(position.index.value) + ": malformed operations"};
  }
  amplification_.user_bytes += user_bytes;
  if (user_bytes > 0) sweeper_.wrote(ops.size(), user_bytes);
  store_.mutable_metrics().user_bytes.add_owned(user_bytes);
  // A window's rows never share a memtable with those of the next.
  const bool ends_window = choice_.ends_window(applied_.time_ms, position.time_ms);
  if (first == 0 && ends_window && !mutable_->empty()) flush();
  const bool looks = (ends_window && expiry_window_ms_ != 0) || choice_.wants_look(applied_.time_ms, position.time_ms);
  uint64_t sequence = (position.index.value << kOrdinalBits) + first;
  auto ahead = ops.begin();
  for (auto at = ops.begin(); at != ops.end(); ++at) {
    for (; ahead != ops.end() && ahead - at < kPrefetchAhead; ++ahead) mutable_->prefetch_entry(ahead->hash);
    apply_op(at->op, at->hash, sequence++, position.time_ms);
  }
  if (ops.capacity() <= kOpsKept) spare_ops() = std::move(ops);
  if (last) applied_ = position;
  account();
  if (!last) return {};
  const bool has_dead = applied_.time_ms >= next_dead_ms_ && dead_before_ms() >= next_dead_ms_;
  if (has_dead) next_dead_ms_ = ~0ull;  // until the version changes
  if (has_dead || looks) {
    store_.env().loop->post([weak = weak_from_this()] {
      if (const auto self = weak.lock()) self->maybe_compact();
    });
  }
  const bool hides_tables = mutable_clear_ != 0 && !version_->runs.empty();  // they go with the next flush
  if (hides_tables || mutable_->bytes() >= store_.options().memtable_bytes) flush();
  return {};
}

[[gnu::always_inline]] inline void TabletImpl::put(const Op& op, uint64_t hash, uint64_t sequence, uint64_t time_ms) {
  empty_stretches_.written(op.key);
  if (!census_) {
    mutable_->put(op.key, hash, op.value, sequence, time_ms);
    return;
  }
  const RowClass row = store_.options().classify(op.key, op.value);
  const Memtable::Written written = mutable_->put(op.key, hash, op.value, sequence, time_ms, row.tag());
  if (row.counted) row.deleted ? census_->removed(written) : census_->wrote(written, row, op.value, time_ms);
}

void TabletImpl::remove(const Op& op, uint64_t hash, uint64_t sequence, uint64_t time_ms) {
  const Memtable::Written written = mutable_->remove(op.key, hash, sequence, time_ms);
  sweeper_.removed();
  if (census_ && store_.options().classify(op.key, {}).counted) census_->removed(written);
}

[[gnu::always_inline]] inline void TabletImpl::apply_op(const Op& op, uint64_t hash, uint64_t sequence,
                                                        uint64_t time_ms) {
  if (census_ && census_->weighs()) [[unlikely]]
    census_->weigh(*mutable_, op, hash);
  switch (op.kind) {
    case OpKind::kPut: put(op, hash, sequence, time_ms); break;
    case OpKind::kDelete: remove(op, hash, sequence, time_ms); break;
    case OpKind::kPrefixDelete:
      mutable_->remove_prefix(op.key, sequence, time_ms);
      sweeper_.removed_prefix(op.key);
      if (census_ && store_.options().classify(op.key, {}).counted) census_->removed_many();
      break;
    case OpKind::kClear:
      store_.release_in_background({std::exchange(mutable_, new_memtable(mutable_->keeps_order()))});
      mutable_clear_ = clear_sequence_ = sequence;
      empty_stretches_.forget();
      hot_life_ = store_.hot_rows().new_life();
      if (census_) census_->cleared(mutable_->id());
      break;
  }
}

// Tells the store how much memory the memtables take now.
void TabletImpl::account() {
  int64_t sealed = 0;
  for (const auto& memtable : sealed_) sealed += static_cast<int64_t>(memtable.table->bytes());
  const int64_t bytes = static_cast<int64_t>(mutable_->bytes()) + sealed;
  const int64_t delta = bytes - std::exchange(accounted_bytes_, bytes);
  const int64_t sealed_delta = sealed - std::exchange(accounted_sealed_, sealed);
  if (delta != 0 || sealed_delta != 0) store_.memtable_changed(delta, sealed_delta);
}

void TabletImpl::expect_rows(std::span<const std::string> row_keys) const {
  prefetch_rows(row_keys, *mutable_, store_.hot_rows(), *version_, store_.cache());
}

Lookup TabletImpl::get_hashed(std::string_view row_key, uint64_t hash) {
  const auto get_anywhere = [this](std::string_view key, uint64_t key_hash) __attribute__((noinline)) {
    CachedSource source = store_.block_reads().source(store_.cache(), store_.mutable_metrics());
    RunsProbed probed;
    uint64_t reads = 0;
    Lookup answer = look_up(key, key_hash, source, probed, reads);
    // What needs the disk is counted when it has been there.
    if (reads != 0 && answer.state != Lookup::State::kNeedsDisk) count_reads(reads, probed);
    return answer;
  };
  count_step();
  store_.hot_rows().prefetch(hash);
  const MemEntry* entry = mutable_->prefixes().may_cover(row_key) ? nullptr : mutable_->find(row_key, hash);
  if (entry == nullptr) return get_anywhere(row_key, hash);
  if (static_cast<OpKind>(entry->kind) == OpKind::kDelete) return {};
  return {Lookup::State::kFound, {entry->value, entry->value_size}, nullptr};
}

Lookup TabletImpl::look_up(std::string_view row_key, uint64_t hash, BlockSource& source, RunsProbed& probed,
                           uint64_t& reads) {
  Lookup answer;
  store_.hot_rows().prefetch(hash);
  uint64_t covered = 0;
  MemtableAnswer found = find_in_memtable(*mutable_, row_key, hash, covered, answer.value);
  if (found == MemtableAnswer::kNothing && !sealed_.empty()) {
    for (auto it = sealed_.rbegin(); it != sealed_.rend() && found == MemtableAnswer::kNothing; ++it) {
      if (it->position.index.value < clear_sequence_ >> kOrdinalBits) break;
      found = find_in_memtable(*it->table, row_key, hash, covered, answer.value);
      if (found == MemtableAnswer::kFound) answer.pin = it->table;
    }
  }
  if (found != MemtableAnswer::kNothing) {
    answer.state = found == MemtableAnswer::kFound ? Lookup::State::kFound : Lookup::State::kAbsent;
    return answer;
  }
  if (corruption_) {
    answer.state = Lookup::State::kNeedsDisk;  // fetch() tells what is wrong
    return answer;
  }
  if (version_->runs.empty()) return answer;
  // No memtable knows the key or hides it: what the tables hold is the answer.
  HotRows& hot = store_.hot_rows();
  if (HotRows::Found known = hot.find(hot_life_, row_key, hash); known.pin) {
    if (source.counts_as_read()) store_.mutable_metrics().hot_row_hits.add_owned();
    answer = {Lookup::State::kFound, known.value, std::move(known.pin)};
    return answer;
  }
  ++reads;
  FoundRow row = find_in_runs(*version_, clear_sequence_, row_key, hash, covered, source, probed);
  // What needs the disk is looked up again when it has been there.
  if (row.state != Lookup::State::kNeedsDisk) store_.mutable_metrics().hot_row_misses.add_owned();
  if (row.error) report_corruption(*row.error);
  if (row.state == Lookup::State::kFound && source.counts_as_read()) hot.offer(hot_life_, row_key, hash, row.value);
  answer.state = row.state;
  answer.value = row.value;
  answer.pin = std::move(row.pin);
  return answer;
}

void TabletImpl::count_reads(uint64_t reads, const RunsProbed& probed) {
  amplification_.reads += reads;
  amplification_.runs_probed += probed.runs;
  TabletStoreMetrics& metrics = store_.mutable_metrics();
  metrics.filter_negatives.add_owned(probed.filter_negatives);
  metrics.filter_false_positives.add_owned(probed.false_positives);
  metrics.filter_true_positives.add_owned(probed.runs - probed.false_positives);
  if (reads == 1) return metrics.runs_touched.record_owned(probed.runs);
  for (size_t i = 0; i < probed.touched.size(); ++i) {
    if (probed.touched[i] != 0) metrics.runs_touched.add_owned(i, probed.touched[i]);
  }
  metrics.runs_touched.add_sum_owned(probed.runs);
}

ReadView TabletImpl::view() const {
  ReadView view;
  view.memtables.push_back(mutable_);
  for (auto it = sealed_.rbegin(); it != sealed_.rend(); ++it) {
    if (it->position.index.value < clear_sequence_ >> kOrdinalBits) break;
    view.memtables.push_back(it->table);
  }
  view.version = version_;
  view.clear_sequence = clear_sequence_;
  return view;
}

ReadView TabletImpl::sealed_view() const {
  ReadView sealed = view();
  sealed.memtables.erase(sealed.memtables.begin());
  return sealed;
}

void TabletImpl::new_census(std::optional<RowSum> rows) {
  const TabletStoreOptions& options = store_.options();
  if (options.classify == nullptr) return;
  if (census_) census_->end({ErrorCode::kUnavailable, "the rows of the tablet were replaced"});
  if (version_->runs.empty()) rows = RowSum{};
  census_ = std::make_unique<TabletCensus>(*this, static_cast<TabletReads&>(*this), rows);
}

void TabletImpl::count(std::move_only_function<void(Result<RowSum>)> done) {
  auto error = unfit();
  if (!error && !census_) error = {ErrorCode::kInvalidArgument, "no rows are counted"};
  if (error) return answer_later<RowSum>(*store_.env().loop, std::move(done), *error);
  census_->count(std::move(done));
}

uint64_t TabletImpl::dead_before_ms() const {
  if (keeps_expired_.value_or(store_.options().keeps_expired)) return 0;
  const uint64_t grace_ms = store_.options().expired_grace_ms;
  const uint64_t time_ms = applied_.time_ms - std::min(applied_.time_ms, keeps_expired_ms_);
  // Nobody awaits these deletions. The grace only serves commands that began before the expiry and are still running.
  if (expiry_window_ms_ != 0) return time_ms - std::min({time_ms, grace_ms, expiry_window_ms_});
  const uint64_t ms = census_ ? std::min(time_ms, census_->awaited_from_ms(grace_ms * kMillisecond)) : time_ms;
  return ms - std::min(ms, grace_ms);
}

bool TabletImpl::take_due(uint64_t now_ms, size_t rows_max, std::vector<std::string>& keys) {
  return census_ && !unfit() && census_->take_due(now_ms, rows_max, keys);
}

bool TabletImpl::scan(std::string_view prefix, std::string_view start_after,
                      const std::function<bool(std::string_view, std::string_view)>& visit) {
  RowPage page;
  page.prefix = prefix;
  page.start_after = start_after;
  return scan_cached(*this, page, ~0ull, visit);
}

bool TabletImpl::scan(const RowPage& page, const std::function<bool(std::string_view, std::string_view)>& visit) {
  return scan_cached(*this, page, store_.options().scan_steps_max, visit);
}

bool TabletImpl::scan_from(BlockSource& source, const RowPage& page, uint64_t steps_max,
                           const std::function<bool(std::string_view, std::string_view)>& visit) {
  if (corruption_) return false;
  // Many rows are sorted in the background: by the flush, or by the fetch that follows.
  if (mutable_->unsorted() > kSortedOnLoop) {
    mutable_->keep_order();  // and so does the next one
    flush();
  }
  for (const Sealed& sealed : sealed_) {
    if (sealed.table->unsorted() > kSortedOnLoop) return false;
  }
  CursorState state = CursorState::kEnd;
  const bool few_deletions = mutable_->prefixes().empty() && mutable_->deletions() < StretchFinder::kRowsMin;
  if (sealed_.empty() && version_->runs.empty() && few_deletions) {  // nothing to merge
    MemtableCursor cursor(*mutable_);
    return visit_page(cursor, page, steps_max, visit, state);
  }
  const ReadView now = view();
  StretchFinder finder(empty_stretches_, StretchFinder::Sees::kAll, store_.options().scan_steps_max);
  const auto cursor = merge_view(now, source, page);
  cursor->limit_steps(steps_max);
  cursor->stay_within(page);
  cursor->leap_with(finder);
  const bool whole = visit_page(*cursor, page, ~0ull, visit, state);
  if (finder.passed() > 0 && shows_all_rows(*now.version, page)) {
    for (Stretch& stretch : finder.take_found()) empty_stretches_.add(std::move(stretch));
  }
  sweeper_.passed(finder.passed());
  if (waste_.scanned(*version_, std::max<std::string_view>(page.prefix, page.start_after), cursor->passed_in_vain()))
    maybe_compact();
  if (state == CursorState::kFailed) report_corruption(cursor->error());
  return whole;
}

// Only damage is a property of the tablet; a failed read may succeed next time.
void TabletImpl::report_corruption(const Error& error) {
  if (error.code != ErrorCode::kCorruption) return;
  store_.mutable_metrics().corrupt_blocks.add();
  if (corruption_ || dropped_) return;
  corruption_ = error;
  while (!full_.empty()) end_full(error);
  if (quiet_) answer_later(*store_.env().loop, std::exchange(quiet_, {}), error);
  corrupt_since_ms_ = store_.env().clock->wall_ms();
  // Never from inside a read: the owner's answer is to tear the replica down.
  store_.env().loop->post([weak = weak_from_this(), error] {
    const auto self = weak.lock();
    if (self && !self->dropped_ && self->store_.env().on_corruption)
      self->store_.env().on_corruption(self->range_, error);
  });
}

// Its SSTables stay, for the manifest has them: they go with the next snapshot.
void TabletImpl::condemn(const AppliedPosition& position, const Error& damage) {
  CAIRN_ASSERT_MSG(mutable_->empty() && sealed_.empty(), "a tablet is condemned before anything is applied");
  applied_ = flushed_ = position;
  if (damage.code != ErrorCode::kNoSpace) return report_corruption({ErrorCode::kCorruption, damage.message});
  corruption_ = Error{ErrorCode::kCorruption, damage.message};
  corrupt_since_ms_ = store_.env().clock->wall_ms();
}

TabletStats TabletImpl::stats() const {
  TabletStats stats;
  stats.applied = applied_;
  stats.flushed = flushed_;
  stats.memtable_bytes = static_cast<uint64_t>(accounted_bytes_);
  stats.entries_estimate = mutable_->rows();
  for (const auto& sealed : sealed_) stats.entries_estimate += sealed.table->rows();
  stats.runs = version_->runs.size();
  for (const Run& run : version_->runs) {
    stats.sstables += run.tables.size();
    for (const auto& info : run.infos) {
      stats.sstable_bytes += own_bytes(info);
      stats.entries_estimate += own_entries(info);
    }
  }
  stats.strategy = choice_.kind();
  stats.windows = choice_.windows();
  stats.compression = compression_;
  stats.compacting = compacting_;
  stats.deletions = sweeper_.deletions();
  if (!full_.empty()) stats.full_compaction_at = full_.back().target.value;
  stats.amplification = amplification_;
  stats.amplification.total_bytes = stats.sstable_bytes;
  stats.amplification.live_bytes = estimate_live();
  const uint64_t hidden = std::max(census_ ? census_->hidden_bytes() : 0, sweeper_.obsolete_bytes());
  stats.amplification.live_bytes =
      std::min(stats.amplification.live_bytes, stats.sstable_bytes - std::min(hidden, stats.sstable_bytes));
  stats.corrupt = corruption_.has_value();
  if (corruption_) stats.corruption = corruption_->message;
  stats.health = health();
  return stats;
}

std::shared_ptr<const Sstable> TabletImpl::table(uint64_t id) const {
  for (const Run& run : version_->runs) {
    const auto found = std::ranges::find(run.infos, id, &SstableInfo::id);
    if (found != run.infos.end()) return run.tables[static_cast<size_t>(found - run.infos.begin())];
  }
  return nullptr;
}

TabletHealth TabletImpl::health() const {
  if (corruption_) return {TabletCondition::kFailed, corruption_->message, corrupt_since_ms_, 1};
  if (stalled_) return flush_errors_.health(TabletCondition::kReadOnly);
  if (compaction_errors_.any()) return compaction_errors_.health(TabletCondition::kRetrying);
  return flush_errors_.health(TabletCondition::kRetrying);  // one is being tried again
}

std::vector<SstableInfo> TabletImpl::tables() const {
  std::vector<SstableInfo> all;
  for (const Run& run : version_->runs) all.insert(all.end(), run.infos.begin(), run.infos.end());
  waste_.fill_in(all);
  return all;
}

}  // namespace cairn::storage
