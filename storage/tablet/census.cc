#include "storage/tablet/census.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "storage/compaction/plan.h"
#include "storage/tablet/reads/tablet_reads.h"
#include "storage/tablet/store_impl.h"
#include "storage/tablet/tablet.h"
#include "storage/version/cursors.h"

namespace cairn::storage {
namespace {
constexpr size_t kCensusSliceRows = 1024;
constexpr uint64_t kCensusSliceBytes = 256u << 10;
constexpr Duration kLookAfter = 200 * kMillisecond;  // New keys are collected for this long before their lookup starts.
constexpr size_t kLookupBytesMax = 4u << 20;         // Limits the key bytes that are collected for one lookup.
constexpr size_t kLookupsMax = 4;                    // With more concurrent lookups per tablet, a full scan is cheaper.
constexpr uint64_t kFillAheadMs = 10'000;            // The expiry index is refilled this long before it runs out.
constexpr uint64_t kForgetMs = 60'000;               // a follower keeps expired rows so long, in case it leads next
// Limits the memtable rows that a prefix deletion may sort on the event loop.
constexpr uint64_t kWeighedUnsortedMax = 40'000;

}  // namespace

// Decides which rows stay out of the expiry index (Tablet::expire_by_window()).
struct WindowExpiry {
  uint64_t window_ms = 0;
  RowExpiry expiry = nullptr;

  // A compaction can drop only a row that holds its whole key. A row with a short TTL would outlive it many times.
  // A row has the time of its log entry, which can be later than the time from which its command counted the TTL.
  bool covers(std::string_view key, std::string_view value, uint64_t expiry_ms, uint64_t written_ms) const {
    constexpr uint64_t kSlackShare = 16;
    const uint64_t ttl_ms_min = window_ms - window_ms / kSlackShare;
    return window_ms != 0 && expiry_ms >= written_ms + ttl_ms_min && expiry(key, value) == expiry_ms;
  }
};

// A background scan of the SSTables and sealed memtables, either complete or one segment of a DuePass.
class RowScan {
 public:
  RowScan(ReadView view, RowClassifier classify, std::string first_key)
      : view_(std::move(view)), classify_(classify), first_key_(std::move(first_key)) {}
  RowSum sum;
  size_t waiters = 0;  // The number of count() calls that were waiting when the scan began.
  RowFilter has_weight = nullptr;
  std::optional<DuePass> pass;
  WindowExpiry by_window;
  uint64_t window_changes = 0;
  std::optional<Error> error;

  uint64_t read_bytes() const { return source_.stored_bytes_read(); }
  PacedSlice step() {
    const uint64_t before = source_.stored_bytes_read(), bytes = source_.bytes_read();
    if (!cursor_) {
      RowPage plain;
      plain.written_from_ms = kNoBlocks;
      cursor_ = merge_view(view_, source_, plain, [this](std::string_view key) {
        return !classify_(key, {}).counted && (has_weight == nullptr || !has_weight(key));
      });
      at_ = cursor_->seek(first_key_);
    }
    for (size_t n = 0;
         n < kCensusSliceRows && at_ == CursorState::kRow && source_.bytes_read() - bytes < kCensusSliceBytes; ++n) {
      at_ = take(cursor_->row()) ? cursor_->next() : CursorState::kEnd;
    }
    if (at_ == CursorState::kFailed) error = cursor_->error();
    return {at_ == CursorState::kRow, source_.stored_bytes_read() - before};
  }

 private:
  bool take(const Row& row) {  // Returns false if the scan should stop here.
    RowClass found;
    if (row.kind == OpKind::kPut) {
      found = classify_(row.key, row.value);
      sum += row_count_and_size_contribution(found, has_weight, row.key, row.value);
      if (by_window.covers(row.key, row.value, found.expiry_ms, row.time_ms)) found.expiry_ms = 0;
    }
    return !pass || pass->add_row_unless_full(row.key, found.expiry_ms);
  }

  ReadView view_;
  RowClassifier classify_;
  std::string first_key_;
  DiskSource source_{0};
  std::unique_ptr<MergeCursor> cursor_;
  CursorState at_ = CursorState::kEnd;
};

TabletCensus::TabletCensus(Tablet& tablet, TabletReads& reads, std::optional<RowSum> tables)
    : tablet_(tablet),
      reads_(reads),
      counts_(tables, reads.mutable_table().id()),
      due_(reads.store().options().due_rows_bytes, tables && tables->expiring == 0 ? DueRows::kForEver : 0),
      due_shares_(reads.store().census().due_shares()),
      asked_(reads.store().env().clock->now()),
      self_(std::make_shared<TabletCensus*>(this)) {
  if (tablet.weighs().value_or(tables && tables->bytes != 0)) has_weight_ = reads.store().options().has_weight;
  due_shares_->join(due_);
  if (!tables) schedule_lookups_and_recount(kLookAfter);
}

TabletCensus::~TabletCensus() { due_shares_->leave(due_); }

// ---- what is written ----

// After a change of the window, the index has other rows than it should, so take_due() has it filled again. The first
// window also needs a new count, because the saved one is too high if the node stopped just after it had dropped files.
void TabletCensus::follow_expiry_window() {
  const bool has_new_window = window_ms_ != tablet_.expiry_window_ms();
  if (!has_new_window && due_rounds_ == tablet_.due_rounds()) return;
  window_ms_ = tablet_.expiry_window_ms();
  due_rounds_ = tablet_.due_rounds();
  const bool is_first = has_new_window && undeleted_until_ms_ == 0;
  if (has_new_window) undeleted_until_ms_ = window_ms_ != 0 ? DueRows::kForEver : tablet_.applied().time_ms;
  if (counts_.known() && counts_.total().expiring == 0) return;
  ++window_changes_;
  due_ = DueRows(reads_.store().options().due_rows_bytes, 0);
  pass_.reset();
  if (is_first || scanning_) removed_many();
}

void TabletCensus::account_for_expired_rows(const Version& before, const CompactionPlan& plan) {
  follow_expiry_window();
  if (undeleted_until_ms_ == 0 || plan.kind == CompactionPlan::Kind::kMove) return;
  const uint64_t expired_by_ms = std::min(undeleted_until_ms_, tablet_.applied().time_ms);
  uint64_t puts = 0, expired = 0;
  for (const Run& run : before.runs_of(Family::kPlain)) {
    for (size_t i = 0; i < run.tables.size(); ++i) {
      const SstableInfo& info = run.infos[i];
      puts += run.tables[i]->info().entries - run.tables[i]->properties().point_tombstones;
      if (info.min_expiry_ms <= expired_by_ms && std::ranges::count(plan.inputs, info.id) != 0)
        expired += info.expiring;
    }
  }
  if (expired == 0) return;
  lookups_at_drop_ = lookups_;
  const bool is_exact = plan.kind == CompactionPlan::Kind::kDrop &&
                        counts_.drop_expired_rows(static_cast<int64_t>(expired), static_cast<int64_t>(puts));
  if (!is_exact || weighs() || window_ms_ == 0) removed_many();
  reads_.store().census().save_sums();
}

void TabletCensus::add_to_expiry_index(std::string_view key, std::string_view value, uint64_t expiry_ms,
                                       uint64_t time_ms) {
  follow_expiry_window();
  if (window_ms_ != 0 &&
      WindowExpiry{window_ms_, reads_.store().options().expiry}.covers(key, value, expiry_ms, time_ms))
    return;
  const size_t before = due_.bytes();
  due_.add_if_within_horizon(key, expiry_ms, time_ms);
  due_shares_->charge_growth_and_trim_indexes(due_, before);
  if (time_ms > taken_ms_ + kForgetMs) due_.drop_entries_expired_before(time_ms - kForgetMs);
}

void TabletCensus::queue_previous_version_lookup(std::string_view key) {
  if (reads_.nothing_below()) return;
  put_bytes(first_, key);
  if (first_.size() > kLookupBytesMax) drop_lookups_and_force_recount();
  schedule_lookups_and_recount(kLookAfter);
}

void TabletCensus::weigh(Memtable& table, const Op& op, uint64_t hash) {
  if (!tablet_.weighs().value_or(true)) {
    has_weight_ = nullptr;
    prefixes_.clear();
    prefixes_bytes_ = 0;
    return;
  }
  if (op.kind == OpKind::kClear || !has_weight_(op.key)) return;
  if (op.kind == OpKind::kPrefixDelete) return account_prefix_deletion(table, op.key);
  uint64_t covered = 0;
  std::string_view old;
  const MemtableAnswer found = find_in_memtable(table, op.key, hash, covered, old);
  RowSum change = op.kind == OpKind::kPut ? row_sum_with_size_only(op.key, op.value.size()) : RowSum();
  if (found == MemtableAnswer::kFound) change -= row_sum_with_size_only(op.key, old.size());
  counts_.changed(change);
  // For a counted row, wrote() or removed() requests the lookup, which also finds its old size.
  if (found == MemtableAnswer::kNothing && !reads_.store().options().classify(op.key, {}).counted)
    queue_previous_version_lookup(op.key);
}

// Subtracts the size of the deleted rows: at once for those in this memtable, and after a lookup for older ones.
void TabletCensus::account_prefix_deletion(Memtable& table, std::string_view prefix) {
  if (table.unsorted() > kWeighedUnsortedMax) {
    table.keep_order();  // The next memtable does so too.
    return removed_many();
  }
  const bool reaches_below = !reads_.nothing_below() && table.prefixes().covering(prefix) == 0;
  UnweighedPrefix deleted{std::string(prefix)};
  MemtableCursor cursor(table);
  for (auto at = cursor.seek(prefix); at == CursorState::kRow && cursor.row().key.starts_with(prefix);
       at = cursor.next()) {
    const Row& row = cursor.row();
    if (row.sequence < table.prefixes().covering(row.key)) continue;
    if (row.kind == OpKind::kPut && has_weight_(row.key))
      counts_.changed(RowSum() - row_sum_with_size_only(row.key, row.value.size()));
    if (!reaches_below) continue;
    prefixes_bytes_ += deleted.hidden_rows.emplace_back(row.key).size();
    if (prefixes_bytes_ > kLookupBytesMax) return removed_many();
  }
  if (!reaches_below) return;
  deleted.hidden_prefixes = table.prefixes().under(prefix);
  prefixes_bytes_ += prefix.size();
  prefixes_.push_back(std::move(deleted));
  if (prefixes_bytes_ > kLookupBytesMax) drop_lookups_and_force_recount();
  schedule_lookups_and_recount(kLookAfter);
}

void TabletCensus::schedule_lookups_and_recount(Duration delay) {
  if (std::exchange(armed_, true)) return;
  reads_.store().env().loop->run_after(delay, [weak = std::weak_ptr(self_)] {
    const auto self = weak.lock();
    if (!self) return;
    (*self)->armed_ = false;
    (*self)->start_lookups_and_recount();
  });
}

void TabletCensus::start_lookups_and_recount() {
  if (reads_.unfit()) return;
  if (!counts_.known()) request_scan();
  if (under_way_ == 0) start_previous_version_lookups(JobPriority::kLow);
  if (awaits_lookup() || (!counts_.known() && !scanning_)) schedule_lookups_and_recount(kLookAfter);
}

// Start the pending lookups now, while the sealed view still contains exactly the data older than this memtable.
void TabletCensus::sealing() { start_previous_version_lookups(JobPriority::kLow); }

void TabletCensus::cleared(uint64_t next_memtable) {
  first_.clear();
  prefixes_.clear();
  prefixes_bytes_ = 0;
  counts_.reset_after_clear(next_memtable);
  due_.clear();
}

RowSum TabletCensus::total() const {
  const RowSum total = counts_.total();
  return {std::max<int64_t>(total.rows, 0), std::clamp<int64_t>(total.expiring, 0, std::max<int64_t>(total.rows, 0)),
          weighs() ? std::max<int64_t>(total.bytes, 0) : 0, std::max<int64_t>(total.partly_expiring, 0)};
}

std::optional<RowSum> TabletCensus::tables() const {
  std::optional<RowSum> sum = counts_.sstable_row_sum_if_known();
  if (sum && !weighs()) sum->bytes = 0;
  return sum;
}

// ---- lookups ----

// Drops the pending lookups and marks the count as unknown, so that a scan recomputes it.
void TabletCensus::drop_lookups_and_force_recount() {
  first_ = {};
  prefixes_.clear();
  prefixes_bytes_ = 0;
  counts_.invalidate_count();
}

void TabletCensus::start_previous_version_lookups(JobPriority priority) {
  if (!awaits_lookup()) return;
  if (under_way_ >= kLookupsMax) return drop_lookups_and_force_recount();
  const auto lookup = std::make_shared<RowLookup>();
  lookup->number = ++lookups_;
  lookup->memtable = reads_.mutable_table().id();
  lookup->keys = std::exchange(first_, {});
  lookup->prefixes = std::exchange(prefixes_, {});
  prefixes_bytes_ = 0;
  lookup->has_weight = has_weight_;
  lookup->below = reads_.sealed_view();
  lookup->classify = reads_.store().options().classify;
  lookup->expects_device = reads_.store().table_bytes() > reads_.store().options().block_cache_bytes;
  counts_.record_lookup_started(lookup->memtable);
  ++under_way_;
  StoreImpl& store = reads_.store();
  store.census().lookup_begun();
  const auto& env = store.env();
  env.background->submit(priority, [lookup, loop = env.loop, alive = store.alive(), weak = std::weak_ptr(self_)] {
    if (lookup->look_up_next_slice()) return true;
    loop->post([lookup, alive, weak] {
      const auto owner = alive.lock();
      if (!owner) return;
      (*owner)->census().lookup_ended();
      if (const auto self = weak.lock()) (*self)->correct_count_and_answer_waiters(*lookup);
    });
    return false;
  });
}

void TabletCensus::correct_count_and_answer_waiters(const RowLookup& lookup) {
  CAIRN_ASSERT(under_way_ > 0 && lookup.number <= lookups_);
  --under_way_;
  const bool knew_tables = counts_.sstable_row_sum_if_known().has_value();
  const RowSum change = counts_.apply_lookup_correction(lookup.memtable, lookup.before);
  if (lookup.failed || (lookup.number <= lookups_at_drop_ && change.rows != 0)) counts_.invalidate_count();
  if (!knew_tables && counts_.sstable_row_sum_if_known()) reads_.store().census().save_sums();
  hidden_bytes_ += static_cast<uint64_t>(static_cast<double>(lookup.hidden_bytes) * reads_.stored_share());
  // If this lookup failed or was ignored, the waiters' sums are wrong, and they must count again.
  const bool spoiled = lookup.failed || change != RowSum{} - lookup.before;
  std::vector<Waiter> ready;
  for (Waiter& waiter : waiters_) {
    if (lookup.number > waiter.newest) continue;
    CAIRN_ASSERT_MSG(waiter.left > 0, "a waiter was not answered after its last lookup");
    waiter.sum += change;
    waiter.left = spoiled ? 0 : waiter.left - 1;
    if (waiter.left == 0) ready.push_back(std::move(waiter));
  }
  std::erase_if(waiters_, [](const Waiter& waiter) { return waiter.left == 0; });
  for (Waiter& waiter : ready) spoiled ? count(std::move(waiter.done)) : waiter.done(waiter.sum);
  if (!counts_.known()) schedule_lookups_and_recount(kLookAfter);
}

void TabletCensus::count(std::move_only_function<void(Result<RowSum>)> done) {
  follow_expiry_window();
  if (!weighs() && tablet_.weighs().value_or(false)) {
    has_weight_ = reads_.store().options().has_weight;
    drop_lookups_and_force_recount();
  }
  if (counts_.known()) start_previous_version_lookups(JobPriority::kHigh);  // This can make the count unknown.
  if (!counts_.known()) {
    uncounted_.push_back(std::move(done));
    return request_scan();
  }
  if (under_way_ == 0) return answer_later<RowSum>(*reads_.store().env().loop, std::move(done), total());
  waiters_.push_back({counts_.total(), lookups_, under_way_, std::move(done)});
}

void TabletCensus::end(const Error& error) {
  Executor& loop = *reads_.store().env().loop;
  for (Waiter& waiter : std::exchange(waiters_, {})) answer_later<RowSum>(loop, std::move(waiter.done), error);
  for (auto& done : std::exchange(uncounted_, {})) answer_later<RowSum>(loop, std::move(done), error);
}

// ---- scans ----

void TabletCensus::request_scan() {
  if (scanning_) return;
  if (const auto error = reads_.unfit()) return end(*error);
  ScanTurns& turns = reads_.store().census().scan_turns();
  const auto calling = [this](bool (TabletCensus::*begin)()) {
    return [begin, weak = std::weak_ptr(self_)] {
      const auto self = weak.lock();
      return self && ((*self)->*begin)();
    };
  };
  if (uncounted_.empty()) {
    if (!std::exchange(awaits_turn_, true))
      turns.enqueue_scan(reads_.table_bytes(), calling(&TabletCensus::begin_queued_scan));
  } else if (!std::exchange(awaits_urgent_scan_, true)) {
    turns.enqueue_urgent_scan(calling(&TabletCensus::begin_urgent_scan));
  }
}

// If a scan is already running, its completion answers the waiting callers or requests another scan.
bool TabletCensus::begin_urgent_scan() {
  awaits_urgent_scan_ = false;
  if (const auto error = reads_.unfit()) end(*error);
  if (scanning_ || uncounted_.empty()) return false;
  start_count_and_expiry_scan(reads_.store().census().scan_turns().try_take_idle_scan_slot(), true);
  return true;
}

// Declining is safe, because the timer and take_due() keep requesting a scan while one is needed.
bool TabletCensus::begin_queued_scan() {
  awaits_turn_ = false;
  if (scanning_ || reads_.unfit() || (counts_.known() && leg_asked_ms_ == 0)) return false;
  start_count_and_expiry_scan(true, false);
  return true;
}

void TabletCensus::start_count_and_expiry_scan(bool has_turn, bool is_urgent) {
  StoreImpl& store = reads_.store();
  const auto& env = store.env();
  follow_expiry_window();
  scanning_ = true;
  const bool must_count = !counts_.known() || !uncounted_.empty(), goes_on = pass_ && !must_count;
  if (!goes_on) {
    tablet_.flush();
    // A memtable that has only a part of an entry is not sealed. The scan misses those rows, so a later one must count.
    if (reads_.mutable_table().empty()) counts_.count_begun();
  }
  const auto scan = std::make_shared<RowScan>(reads_.sealed_view(), store.options().classify,
                                              goes_on ? pass_->next_key() : std::string());
  if (has_turn) {
    const uint64_t taken_ms = std::exchange(leg_asked_ms_, 0);
    // The time of a range may have gone back, and then only the caller of take_due() knows it.
    const uint64_t now_ms = taken_ms != 0 ? taken_ms : std::max(taken_ms_, tablet_.applied().time_ms);
    if (!pass_ && due_.complete_until_ms() != DueRows::kForEver) {
      pass_.emplace(store.options().due_pass, due_.complete_until_ms(), now_ms);
      due_.fill_begun();
    }
    scan->pass = pass_;
    if (scan->pass)
      scan->pass->begin_partial_scan(due_shares_->max_bytes_for_index(due_), must_count ? 0 : taken_ms, now_ms);
  }
  scan->waiters = uncounted_.size();
  scan->has_weight = has_weight_;
  scan->by_window = {window_ms_, store.options().expiry};
  scan->window_changes = window_changes_;
  const auto ended = [scan, has_turn, is_urgent, loop = env.loop, alive = store.alive(), weak = std::weak_ptr(self_)] {
    loop->post([scan, has_turn, is_urgent, alive, weak] {
      const auto owner = alive.lock();
      if (owner && has_turn) (*owner)->census().scan_turns().release_slot_and_start_next();
      if (owner && is_urgent) (*owner)->census().scan_turns().finish_urgent_and_start_next();
      if (const auto self = weak.lock()) (*self)->apply_scan_result(*scan);
    });
  };
  // The scan of a tablet that was dropped, split or replaced ends at once, since it holds up others and keeps files.
  const auto step = [scan, ended, weak = std::weak_ptr(self_)] {
    const PacedSlice slice = weak.expired() ? PacedSlice() : scan->step();
    if (!slice.more) ended();
    return slice;
  };
  if (uncounted_.empty()) return store.jobs().submit(JobKind::kScan, step);
  env.background->submit(JobPriority::kHigh, [step] { return step().more; });
}

void TabletCensus::apply_scan_result(RowScan& scan) {
  CAIRN_ASSERT_MSG(scanning_, "one scan runs at a time");
  scanning_ = false;
  if (scan.error) {
    counts_.count_failed();
    reads_.report_corruption(*scan.error);
    return end(*scan.error);
  }
  if (scan.pass && scan.window_changes == window_changes_) {
    const size_t before = due_.bytes();
    scan.pass->end_partial_scan(due_, scan.read_bytes());
    due_shares_->charge_growth_and_trim_indexes(due_, before);
    pass_ = scan.pass->is_paused() ? std::move(scan.pass) : std::nullopt;
    if (pass_) counts_.count_failed();  // A partial scan gives no row count.
  }
  const bool has_counted = counts_.counting();
  if (has_counted) counts_.apply_full_scan_count(scan.sum);
  // Heavy writes can invalidate every scan. Its sum was correct at its start, so it still answers callers from before
  // then.
  for (size_t number = 0; auto& done : std::exchange(uncounted_, {})) {
    const bool came_during_scan = number++ >= scan.waiters;
    if (counts_.known() || came_during_scan) {
      count(std::move(done));
    } else {
      answer_later<RowSum>(*reads_.store().env().loop, std::move(done), scan.sum);
    }
  }
  if (!counts_.known()) schedule_lookups_and_recount(kLookAfter);
  if (has_counted) reads_.store().census().save_sums();
}

bool TabletCensus::take_due(uint64_t now_ms, size_t rows_max, std::vector<std::string>& keys) {
  follow_expiry_window();
  taken_ms_ = std::max(taken_ms_, now_ms);
  asked_ = reads_.store().env().clock->now();
  if (leg_asked_ms_ != 0) leg_asked_ms_ = now_ms;
  const auto ask_for_leg = [&] {
    if (scanning_) return;
    leg_asked_ms_ = std::max<uint64_t>(now_ms, 1);
    request_scan();
  };
  // With `rows_max` 0 the caller is waiting for expired rows to disappear, so the refill is not postponed.
  if (!pass_ && due_.needs_refill_scan(now_ms + kFillAheadMs) && (rows_max == 0 || !due_.defers_fill(now_ms)))
    ask_for_leg();
  if (rows_max == 0) return earliest_unprocessed_expiry_ms() < now_ms - std::min(now_ms, DueRows::kPreciseMs);
  const size_t before = keys.size();
  const bool more = due_.take_expired_keys(now_ms, rows_max, keys);
  if (pass_ && !more && keys.size() == before) ask_for_leg();
  return more || (pass_ && keys.size() > before);
}

uint64_t TabletCensus::awaited_from_ms(Duration patience) const {
  if (reads_.store().env().clock->now() >= asked_ + patience) return DueRows::kForEver;
  return earliest_unprocessed_expiry_ms();
}

uint64_t TabletCensus::earliest_unprocessed_expiry_ms() const {
  return std::min(due_.earliest_unprocessed_expiry_ms(), pass_ ? pass_->from_ms() : DueRows::kForEver);
}

}  // namespace cairn::storage
