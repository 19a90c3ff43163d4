#include "storage/tablet/census.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/checksum.h"
#include "storage/tablet/store_impl.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_reads.h"
#include "storage/version/cursors.h"

namespace cairn::storage {
namespace {
constexpr size_t kCensusSliceRows = 1024;
constexpr uint64_t kCensusSliceBytes = 256u << 10;
constexpr Duration kLookAfter = 200 * kMillisecond;  // after the first row that has to be looked up
constexpr size_t kLookupBytesMax = 4u << 20;         // bytes that wait for one lookup
constexpr size_t kLookupsMax = 4;                    // of one tablet: what more they cost is better spent on a scan
constexpr uint64_t kFillAheadMs = 10'000;            // DueRows are filled again so long before they end
constexpr uint64_t kForgetMs = 60'000;               // a follower keeps expired rows so long, in case it leads next
constexpr Duration kScanShare = 4;                   // scans rest so many times as long as they take
constexpr uint64_t kWeighedUnsortedMax = 40'000;     // The loop sorts so many rows of a memtable for a deleted prefix.

RowSum weight_of_row(std::string_view key, size_t value_bytes) {
  return {.bytes = static_cast<int64_t>(key.size() + value_bytes)};
}

// Returns what a row adds to the sum of its tablet. `has_weight` is null if the tablet does not weigh its rows.
RowSum sum_of_row(const RowClass& row, RowFilter has_weight, std::string_view key, std::string_view value) {
  const RowSum count = RowSum::of(row.tag());
  return has_weight != nullptr && has_weight(key) ? count + weight_of_row(key, value.size()) : count;
}
}  // namespace

// What rows were below the memtable that they were first written in. Made on the loop, works in the background.
class RowLookup {
 public:
  uint64_t number = 0;
  uint64_t memtable = 0;  // where the rows were written
  std::string keys;       // as TabletCensus::first_
  std::vector<UnweighedPrefix> prefixes;
  ReadView below;
  RowClassifier classify = nullptr;
  RowFilter has_weight = nullptr;
  RowSum before;
  uint64_t hidden_bytes = 0;  // in SSTables, as they were written
  bool failed = false;

  bool step() {  // true while more remains
    Decoder in(std::string_view(keys).substr(next_));
    for (size_t rows = 0; rows < kCensusSliceRows && !in.at_end() && !failed; ++rows) look_up(in.bytes());
    next_ = keys.size() - in.rest().size();
    for (size_t rows = 0; rows < kCensusSliceRows && !prefixes.empty() && !failed; ++rows) weigh_next_row();
    return (next_ < keys.size() || !prefixes.empty()) && !failed;
  }

 private:
  // Takes one step under the last of `prefixes`.
  void weigh_next_row() {
    const UnweighedPrefix& deleted = prefixes.back();
    const bool begins = !cursor_;
    if (begins) {
      page_.prefix = deleted.prefix;
      cursor_ = merge_view(below, source_, page_);
      cursor_->stay_within(page_);
    }
    const CursorState at = begins ? cursor_->seek(deleted.prefix) : cursor_->next();
    failed = at == CursorState::kFailed;
    if (at != CursorState::kRow || !cursor_->row().key.starts_with(deleted.prefix)) {
      cursor_.reset();
      return prefixes.pop_back();
    }
    const Row& row = cursor_->row();
    if (row.kind == OpKind::kPut && has_weight(row.key) && deleted.hidden_prefixes.covering(row.key) == 0 &&
        !std::ranges::binary_search(deleted.hidden_rows, row.key, std::less<>()))
      before += weight_of_row(row.key, row.value.size());
  }

  void look_up(std::string_view key) {
    const uint64_t hash = hash64(key);
    uint64_t covered = 0;
    std::string_view value;
    for (const auto& table : below.memtables) {
      const MemtableAnswer answer = find_in_memtable(*table, key, hash, covered, value);
      if (answer == MemtableAnswer::kFound) before += sum_of_row(classify(key, value), has_weight, key, value);
      if (answer != MemtableAnswer::kNothing) return;
    }
    RunsProbed ignored;
    const FoundRow found = find_in_runs(*below.version, below.clear_sequence, key, hash, covered, source_, ignored);
    failed = found.error.has_value();
    if (found.state != Lookup::State::kFound) return;
    const RowClass row = classify(key, found.value);
    before += sum_of_row(row, has_weight, key, found.value);
    if (row.counted) hidden_bytes += key.size() + found.value.size() + row.more_bytes;
  }

  DiskSource source_{0};
  size_t next_ = 0;  // byte of `keys`
  RowPage page_;
  std::unique_ptr<MergeCursor> cursor_;  // It is within the last of `prefixes`.
};

// The rows of SSTables and sealed memtables: all of them, or those of one leg of a DuePass.
class RowScan {
 public:
  RowScan(ReadView view, RowClassifier classify, std::string first_key)
      : view_(std::move(view)), classify_(classify), first_key_(std::move(first_key)) {}
  RowSum sum;
  size_t waiters = 0;  // that were there when it began
  RowFilter has_weight = nullptr;
  std::optional<DuePass> pass;
  std::optional<Error> error;

  uint64_t read_bytes() const { return source_.stored_bytes_read(); }
  PacedSlice step() {
    const uint64_t before = source_.stored_bytes_read(), bytes = source_.bytes_read();
    if (!cursor_) {
      RowPage plain;
      plain.written_from_ms = kNoBlocks;
      cursor_ = merge_view(view_, source_, plain);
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
  bool take(const Row& row) {  // False: the leg has ended.
    RowClass found;
    if (row.kind == OpKind::kPut) {
      found = classify_(row.key, row.value);
      sum += sum_of_row(found, has_weight, row.key, row.value);
    }
    return !pass || pass->add(row.key, found.expiry_ms);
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
      due_(due_bytes_share(), tables && tables->expiring == 0 ? DueRows::kForEver : 0),
      asked_(reads.store().env().clock->now()),
      self_(std::make_shared<TabletCensus*>(this)) {
  if (tablet.weighs().value_or(tables && tables->bytes != 0)) has_weight_ = reads.store().options().has_weight;
  if (!tables) arm(kLookAfter);
}

TabletCensus::~TabletCensus() = default;

size_t TabletCensus::due_bytes_share() const {
  return reads_.store().options().due_rows_bytes / std::max<size_t>(reads_.store().tablet_count(), 1);
}

// ---- what is written ----

void TabletCensus::expires(std::string_view key, uint64_t expiry_ms, uint64_t time_ms) {
  due_.set_bytes_max(due_bytes_share());
  due_.add(key, expiry_ms, time_ms);
  if (time_ms > taken_ms_ + kForgetMs) due_.forget_before(time_ms - kForgetMs);
}

void TabletCensus::first_written(std::string_view key) {
  if (reads_.nothing_below()) return;
  put_bytes(first_, key);
  if (first_.size() > kLookupBytesMax) give_up_lookups();
  arm(kLookAfter);
}

void TabletCensus::weigh(Memtable& table, const Op& op, uint64_t hash) {
  if (!tablet_.weighs().value_or(true)) {
    has_weight_ = nullptr;
    prefixes_.clear();
    prefixes_bytes_ = 0;
    return;
  }
  if (op.kind == OpKind::kClear || !has_weight_(op.key)) return;
  if (op.kind == OpKind::kPrefixDelete) return weigh_prefix(table, op.key);
  uint64_t covered = 0;
  std::string_view old;
  const MemtableAnswer found = find_in_memtable(table, op.key, hash, covered, old);
  RowSum change = op.kind == OpKind::kPut ? weight_of_row(op.key, op.value.size()) : RowSum();
  if (found == MemtableAnswer::kFound) change -= weight_of_row(op.key, old.size());
  counts_.changed(change);
  // The lookup of a counted row is asked for by wrote() or removed(), and brings its weight too.
  if (found == MemtableAnswer::kNothing && !reads_.store().options().classify(op.key, {}).counted)
    first_written(op.key);
}

// The rows of the memtable lose their weight at once, and those below it after a lookup.
void TabletCensus::weigh_prefix(Memtable& table, std::string_view prefix) {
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
      counts_.changed(RowSum() - weight_of_row(row.key, row.value.size()));
    if (!reaches_below) continue;
    prefixes_bytes_ += deleted.hidden_rows.emplace_back(row.key).size();
    if (prefixes_bytes_ > kLookupBytesMax) return removed_many();
  }
  if (!reaches_below) return;
  deleted.hidden_prefixes = table.prefixes().under(prefix);
  prefixes_bytes_ += prefix.size();
  prefixes_.push_back(std::move(deleted));
  if (prefixes_bytes_ > kLookupBytesMax) give_up_lookups();
  arm(kLookAfter);
}

void TabletCensus::arm(Duration delay) {
  if (std::exchange(armed_, true)) return;
  reads_.store().env().loop->run_after(delay, [weak = std::weak_ptr(self_)] {
    const auto self = weak.lock();
    if (!self) return;
    (*self)->armed_ = false;
    (*self)->tend();
  });
}

void TabletCensus::tend() {
  if (reads_.unfit()) return;
  if (!counts_.known()) scan();
  if (under_way_ == 0) look_up(JobPriority::kLow);
  if (awaits_lookup() || (!counts_.known() && !scanning_)) arm(kLookAfter);
}

// The rest of its rows is looked up below it, which is easiest to say now.
void TabletCensus::sealing() { look_up(JobPriority::kLow); }

void TabletCensus::cleared(uint64_t next) {
  first_.clear();
  prefixes_.clear();
  prefixes_bytes_ = 0;
  counts_.cleared(next);
  due_.clear();
}

RowSum TabletCensus::total() const {
  const RowSum total = counts_.total();
  return {std::max<int64_t>(total.rows, 0), std::clamp<int64_t>(total.expiring, 0, std::max<int64_t>(total.rows, 0)),
          weighs() ? std::max<int64_t>(total.bytes, 0) : 0};
}

std::optional<RowSum> TabletCensus::tables() const {
  std::optional<RowSum> sum = counts_.tables();
  if (sum && !weighs()) sum->bytes = 0;
  return sum;
}

// ---- lookups ----

// A scan finds out what they would have.
void TabletCensus::give_up_lookups() {
  first_ = {};
  prefixes_.clear();
  prefixes_bytes_ = 0;
  counts_.lost();
}

void TabletCensus::look_up(JobPriority priority) {
  if (!awaits_lookup()) return;
  if (under_way_ >= kLookupsMax) return give_up_lookups();
  const auto lookup = std::make_shared<RowLookup>();
  lookup->number = ++lookups_;
  lookup->memtable = reads_.mutable_table().id();
  lookup->keys = std::exchange(first_, {});
  lookup->prefixes = std::exchange(prefixes_, {});
  prefixes_bytes_ = 0;
  lookup->has_weight = has_weight_;
  lookup->below = reads_.sealed_view();
  lookup->classify = reads_.store().options().classify;
  counts_.lookup_begun(lookup->memtable);
  ++under_way_;
  const auto& env = reads_.store().env();
  env.background->submit(priority, [lookup, loop = env.loop, weak = std::weak_ptr(self_)] {
    if (lookup->step()) return true;
    loop->post([lookup, weak] {
      if (const auto self = weak.lock()) (*self)->looked_up(*lookup);
    });
    return false;
  });
}

void TabletCensus::looked_up(const RowLookup& lookup) {
  CAIRN_ASSERT(under_way_ > 0 && lookup.number <= lookups_);
  --under_way_;
  const RowSum change = counts_.looked_up(lookup.memtable, lookup.before);
  if (lookup.failed) counts_.lost();
  hidden_bytes_ += static_cast<uint64_t>(static_cast<double>(lookup.hidden_bytes) * reads_.stored_share());
  // The sum of a waiter lacks what this lookup should have found, so it counts anew.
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
  if (!counts_.known()) arm(kLookAfter);
}

void TabletCensus::count(std::move_only_function<void(Result<RowSum>)> done) {
  if (!weighs() && tablet_.weighs().value_or(false)) {
    has_weight_ = reads_.store().options().has_weight;
    give_up_lookups();
  }
  if (counts_.known()) look_up(JobPriority::kHigh);  // which may give up
  if (!counts_.known()) {
    uncounted_.push_back(std::move(done));
    return scan();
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

void TabletCensus::scan(uint64_t taken_ms) {
  const auto& env = reads_.store().env();
  if (scanning_ || (uncounted_.empty() && env.clock->now() < scan_again_)) return;
  if (const auto error = reads_.unfit()) return end(*error);
  scanning_ = true;
  scan_began_ = env.clock->now();
  const bool must_count = !counts_.known() || !uncounted_.empty(), goes_on = pass_ && !must_count;
  if (!goes_on) {
    tablet_.flush();
    // A memtable that has only a part of an entry is not sealed. The scan misses those rows, so a later one must count.
    if (reads_.mutable_table().empty()) counts_.count_begun();
  }
  // The time of a range may have gone back, and then only the caller knows it.
  const uint64_t now_ms = taken_ms != 0 ? taken_ms : std::max(taken_ms_, tablet_.applied().time_ms);
  if (!pass_ && due_.complete_until_ms() != DueRows::kForEver) {
    pass_.emplace(due_.complete_until_ms(), now_ms);
    due_.fill_begun();
  }
  const auto scan = std::make_shared<RowScan>(reads_.sealed_view(), reads_.store().options().classify,
                                              goes_on ? pass_->next_key() : std::string());
  scan->pass = pass_;
  due_.set_bytes_max(due_bytes_share());
  if (scan->pass) scan->pass->begin_leg(due_.bytes_max(), must_count ? 0 : taken_ms, now_ms);
  scan->waiters = uncounted_.size();
  scan->has_weight = has_weight_;
  const auto ended = [scan, loop = env.loop, weak = std::weak_ptr(self_)] {
    loop->post([scan, weak] {
      if (const auto self = weak.lock()) (*self)->scanned(*scan);
    });
  };
  if (uncounted_.empty()) {
    return reads_.store().jobs().submit(JobKind::kScan, [scan, ended] {
      const PacedSlice slice = scan->step();
      if (!slice.more) ended();
      return slice;
    });
  }
  env.background->submit(JobPriority::kHigh, [scan, ended] {
    const bool more = scan->step().more;
    if (!more) ended();
    return more;
  });
}

void TabletCensus::scanned(RowScan& scan) {
  CAIRN_ASSERT_MSG(scanning_, "one scan runs at a time");
  const Instant now = reads_.store().env().clock->now();
  scanning_ = false;
  scan_again_ = now + kScanShare * (now - scan_began_);
  if (scan.error) {
    counts_.count_failed();
    reads_.report_corruption(*scan.error);
    return end(*scan.error);
  }
  if (scan.pass) {
    scan.pass->end_leg(due_, scan.read_bytes());
    pass_ = scan.pass->is_paused() ? std::move(scan.pass) : std::nullopt;
    if (pass_) counts_.count_failed();  // The leg has not seen all rows.
  }
  const bool has_counted = counts_.counting();
  if (has_counted) counts_.counted(scan.sum);
  // Writes may spoil every scan, but its sum was true when it began.
  for (size_t number = 0; auto& done : std::exchange(uncounted_, {})) {
    if (counts_.known() || number++ >= scan.waiters) {
      count(std::move(done));
    } else {
      answer_later<RowSum>(*reads_.store().env().loop, std::move(done), scan.sum);
    }
  }
  if (!counts_.known()) arm(kLookAfter);
  if (has_counted) reads_.store().save_row_sums();
}

bool TabletCensus::take_due(uint64_t now_ms, size_t rows_max, std::vector<std::string>& keys) {
  taken_ms_ = std::max(taken_ms_, now_ms);
  asked_ = reads_.store().env().clock->now();
  // Whoever only asks whether rows are due waits for them to go, so that defers no fill.
  if (!pass_ && due_.needs_fill(now_ms + kFillAheadMs) && (rows_max == 0 || !due_.defers_fill(now_ms))) scan(now_ms);
  if (rows_max == 0) return untaken_from_ms() < now_ms - std::min(now_ms, DueRows::kPreciseMs);
  const size_t before = keys.size();
  const bool more = due_.take(now_ms, rows_max, keys);
  if (pass_ && !more && keys.size() == before) scan(now_ms);
  return more || (pass_ && keys.size() > before);
}

uint64_t TabletCensus::awaited_from_ms(Duration patience) const {
  if (reads_.store().env().clock->now() >= asked_ + patience) return DueRows::kForEver;
  return untaken_from_ms();
}

uint64_t TabletCensus::untaken_from_ms() const {
  return std::min(due_.untaken_from_ms(), pass_ ? pass_->from_ms() : DueRows::kForEver);
}

}  // namespace cairn::storage
