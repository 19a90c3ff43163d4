// Reads that may wait for a disk.
//
// The job works on what was sealed when fetch() was called; nothing is sealed for its sake, except for whole
// scans. What the loop has applied since, and what its mutable memtable held at the call, is laid over the
// rows when they come back, so the answer is as of the moment it is given. If a memtable that the job did not
// see was flushed in between, the job starts again on the newer version. So it does, after a seal, if those memtables
// have more deletions in its way than the loop should pass.
#include <algorithm>

#include "base/checksum.h"
#include "storage/tablet/reads/fetched_page.h"
#include "storage/tablet/reads/row_fetch.h"
#include "storage/tablet/tablet_impl.h"
#include "storage/version/cursors.h"

namespace cairn::storage {
namespace {
constexpr uint64_t kSliceBytes = 256u << 10;
constexpr uint64_t kSliceRows = 2048;
constexpr size_t kBlocksToCache = 64;    // of one fetch
constexpr uint32_t kFetchTurnsMax = 64;  // in which the loop passes deletions for one fetch
constexpr uint32_t kFetchSealsMax = 2;   // then it passes what has been deleted since the last one
constexpr uint64_t kFetchPassedMin = 64;

using Memtables = std::span<const std::shared_ptr<const Memtable>>;

std::optional<std::string> newest_of(const std::string& key, std::optional<std::string> older, Memtables unseen) {
  const uint64_t hash = hash64(key);
  uint64_t covered = 0;
  std::string_view value;
  for (const auto& table : unseen) {
    const MemtableAnswer answer = find_in_memtable(*table, key, hash, covered, value);
    if (answer == MemtableAnswer::kFound) return std::string(value);
    if (answer == MemtableAnswer::kGone) return std::nullopt;
  }
  return older;
}
}  // namespace

class FetchJob {
 public:
  FetchJob(FetchRequest request, std::move_only_function<void(Result<FetchResult>)> done)
      : request(std::move(request)), done(std::move(done)) {}

  void start(ReadView now, uint64_t mutable_id, uint64_t tablet_life) {
    view = std::move(now);
    newest_unseen = mutable_id;
    life = tablet_life;
    rows.assign(request.rows.size(), std::nullopt);
    prefixes.clear();
    for (const RowPage& page : request.prefixes) prefixes.emplace_back(page);
    found.clear();
    next_row = 0;
    next_prefix = 0;
    cursor.reset();
    source = std::make_unique<DiskSource>(kBlocksToCache);
  }

  // On a background thread. True while more remains.
  bool step() {
    const uint64_t begin = source->bytes_read();
    bool more = true;
    for (uint64_t n = 0; n < kSliceRows && source->bytes_read() - begin < kSliceBytes && more; ++n) more = one();
    note_passed();
    return more;
  }

  FetchRequest request;
  std::move_only_function<void(Result<FetchResult>)> done;
  ReadView view;
  uint64_t newest_unseen = 0;  // id of the memtable that was mutable at the call
  uint64_t life = 0;
  std::vector<std::optional<std::string>> rows;
  std::vector<FetchedPage> prefixes;
  EmptyStretches known;        // as of its last submission
  uint64_t known_epoch = 0;    // of the tablet's, at its start
  std::vector<Stretch> found;  // in `view`
  uint64_t deleted_passed = 0;
  uint32_t turns = 0, seals = 0;
  uint64_t reads = 0;  // of rows, that went to the runs
  RunsProbed probed;
  std::optional<Error> error;
  std::unique_ptr<DiskSource> source;
  size_t next_prefix = 0;
  std::optional<StretchFinder> finder;
  std::unique_ptr<MergeCursor> cursor;
  bool visited = false;                                  // once only, whatever is read again
  std::vector<std::pair<std::string, uint64_t>> passed;  // rows in vain, and about where

 private:
  // What the cursor has passed in vain since the last time.
  void note_passed() {
    if (!cursor) return;
    const uint64_t rows = cursor->passed_in_vain() - std::exchange(passed_before, cursor->passed_in_vain());
    if (rows >= kPassedMin) passed.emplace_back(at == CursorState::kRow ? cursor->row().key : std::string_view(), rows);
  }
  void open_cursor(const RowPage& page) {
    cursor = merge_view(view, *source, page);
    passed_before = 0;
  }
  void close_page(const RowPage& page) {
    if (!cursor) return;
    note_passed();
    cursor.reset();
    deleted_passed += finder->passed();
    if (shows_all_rows(*view.version, page)) std::ranges::move(finder->take_found(), std::back_inserter(found));
  }
  bool fail(const Error& e) {
    error = e;
    return false;
  }
  // One row. False at the end.
  bool one() {
    if (next_row < rows.size()) return find(next_row++);
    while (next_prefix < prefixes.size()) {
      const int progress = extend(prefixes[next_prefix], request.prefixes[next_prefix]);
      if (progress < 0) return false;
      if (progress > 0) return true;
      ++next_prefix;
      close_page(request.prefixes[next_prefix - 1]);
    }
    if (!request.visit || visited) return false;
    visited = !visit();
    return !visited && !error;
  }
  bool find(size_t i) {
    const std::string& key = request.rows[i];
    const uint64_t hash = hash64(key);
    uint64_t covered = 0;
    std::string_view value;
    for (const auto& table : view.memtables) {
      const MemtableAnswer answer = find_in_memtable(*table, key, hash, covered, value);
      if (answer == MemtableAnswer::kNothing) continue;
      if (answer == MemtableAnswer::kFound) rows[i] = std::string(value);
      return true;
    }
    ++reads;
    const FoundRow row = find_in_runs(*view.version, view.clear_sequence, key, hash, covered, *source, probed);
    if (row.error) return fail(*row.error);
    if (row.state == Lookup::State::kFound) rows[i] = std::string(row.value);
    return true;
  }
  // 1: a step was made; 0: enough of this prefix; -1: failed.
  int extend(FetchedPage& state, const RowPage& prefix) {
    if (state.has_enough()) return 0;
    if (!cursor) {
      open_cursor(prefix);
      cursor->stay_within(prefix);
      cursor->leap_with(finder.emplace(known, StretchFinder::Sees::kOlderRows));
      RowPage rest = prefix;
      if (!state.disk.empty()) {
        rest.start_after = state.disk.back().first;
        rest.start_included = false;
      }
      at = seek_page(*cursor, rest);
    }
    if (at == CursorState::kFailed) return fail(cursor->error()), -1;
    if (at != CursorState::kRow || !prefix.reaches(cursor->row().key)) {
      state.complete = true;
      return 0;
    }
    const Row& row = cursor->row();
    if (const std::string next = prefix.skipped_to(row.key); !next.empty()) {
      at = prefix.reverse ? cursor->next() : cursor->skip_to(next);
      return 1;
    }
    if (row.kind == OpKind::kPut) {
      const std::string_view value = prefix.cut(row.value);
      state.bytes += row.key.size() + value.size();
      state.disk.emplace_back(row.key, value);
    }
    at = cursor->next();
    return 1;
  }
  bool visit() {
    if (!cursor) {
      open_cursor({});
      at = cursor->seek({});
    }
    if (at == CursorState::kFailed) return fail(cursor->error());
    if (at != CursorState::kRow) return false;
    const Row& row = cursor->row();
    if (row.kind == OpKind::kPut && !request.visit(row.key, row.value)) return false;
    at = cursor->next();
    return true;
  }

  size_t next_row = 0;
  uint64_t passed_before = 0;
  CursorState at = CursorState::kEnd;
};

std::optional<Error> TabletImpl::unfit() const {
  if (corruption_) return corruption_;
  if (dropped_) return Error{ErrorCode::kUnavailable, "the tablet was dropped"};
  return std::nullopt;
}

void TabletImpl::fetch(FetchRequest request, std::move_only_function<void(Result<FetchResult>)> done) {
  if (const auto error = unfit()) return answer_later(*store_.env().loop, std::move(done), *error);
  store_.mutable_metrics().disk_fetches.add();
  if (RowFetch::takes(request, store_.options().families)) {
    const std::shared_ptr<TabletReads> reads(shared_from_this(), this);
    return std::make_shared<RowFetch>(reads, std::move(request), std::move(done))->start();
  }
  fetch_pinned(std::move(request), std::move(done));
}

void TabletImpl::fetch_pinned(FetchRequest request, std::move_only_function<void(Result<FetchResult>)> done) {
  if (request.visit) flush();  // a visit cannot be patched afterwards: everything it sees must be sealed
  submit_fetch(std::make_shared<FetchJob>(std::move(request), std::move(done)));
}

void TabletImpl::submit_fetch(std::shared_ptr<FetchJob> job) {
  if (!job->view.version) {
    ReadView sealed = view();
    sealed.memtables.erase(sealed.memtables.begin());
    job->start(std::move(sealed), mutable_->id(), life_);
    job->known_epoch = empty_stretches_.epoch();
  }
  job->known.forget();
  for (const RowPage& page : job->request.prefixes) empty_stretches_.copy_under(page.prefix, job->known);
  store_.env().background->submit(JobPriority::kHigh,
                                  [job, loop = store_.env().loop, weak = weak_from_this(), store = store_.alive()] {
                                    if (job->step()) return true;
                                    loop->post([job, weak, store] {
                                      if (store.expired()) return;
                                      if (const auto self = weak.lock()) return self->fetched(job);
                                      job->done(Error{ErrorCode::kUnavailable, "the tablet was dropped"});
                                    });
                                    return false;
                                  });
}

void TabletImpl::account_for(FetchJob& job) {
  count_reads(std::exchange(job.reads, 0), std::exchange(job.probed, {}));
  if (job.life != life_) return;
  sweeper_.passed(std::exchange(job.deleted_passed, 0));
  for (const auto& [key, rows] : std::exchange(job.passed, {})) {
    if (waste_.passed(*version_, key, rows)) maybe_compact();
  }
  for (auto& loaded : job.source->take()) {
    if (loaded.use == BlockUse::kPoint) {
      store_.cache().offer(loaded.table, loaded.ordinal, std::move(loaded.block));
    } else {
      store_.cache().insert(loaded.table, loaded.ordinal, std::move(loaded.block), loaded.use);
    }
  }
}

void TabletImpl::fetch_anew(const std::shared_ptr<FetchJob>& job, bool seal) {
  if (seal) {
    ++job->seals;
    flush();
  }
  store_.release_in_background({std::make_shared<std::vector<FetchedPage>>(std::move(job->prefixes))});
  job->view = {};
  submit_fetch(job);
}

void TabletImpl::fetched(const std::shared_ptr<FetchJob>& job) {
  if (dropped_) return job->done(Error{ErrorCode::kUnavailable, "the tablet was dropped"});
  if (job->error) {
    if (job->life == life_) report_corruption(*job->error);
    return job->done(*job->error);
  }
  account_for(*job);
  const uint64_t oldest = sealed_.empty() ? mutable_->id() : sealed_.front().table->id();
  const bool patched = !job->request.rows.empty() || !job->request.prefixes.empty();
  if (patched && (job->life != life_ || oldest > job->newest_unseen)) return fetch_anew(job, false);
  std::vector<std::shared_ptr<const Memtable>> unseen = view().memtables;
  std::erase_if(unseen, [&](const auto& table) { return table->id() < job->newest_unseen; });
  const bool may_seal = job->seals < kFetchSealsMax && !job->prefixes.empty();
  if (may_seal && std::ranges::any_of(unseen, [](const auto& table) { return table->unsorted() > kSortedOnLoop; }))
    return fetch_anew(job, true);

  const bool cleared = clear_sequence_ > job->view.clear_sequence;
  const uint64_t passed_max = std::max(store_.options().scan_steps_max, kFetchPassedMin);
  NewerRows newer(unseen, empty_stretches_, may_seal ? passed_max : ~uint64_t{0});
  if (job->known_epoch == empty_stretches_.epoch()) newer.confirm(std::exchange(job->found, {}), passed_max);
  FetchResult result;
  for (size_t i = 0; i < job->prefixes.size() && !newer.exhausted(); ++i) {
    const RowPage& page = job->request.prefixes[i];
    FetchedPage& older = job->prefixes[i];
    if (cleared) older.clear();
    if (auto rows = newer.merge_with(older, page, shows_all_rows(*job->view.version, page))) {
      result.prefixes.push_back(std::move(*rows));
    } else if (!newer.exhausted()) {
      if (may_seal && older.is_mostly_deleted()) return fetch_anew(job, true);
      older.want_more(page);
      job->next_prefix = std::min(job->next_prefix, i);
    }
  }
  sweeper_.passed(newer.passed());
  if (result.prefixes.size() < job->prefixes.size()) {
    // The next turn leaps over what this one has passed.
    const bool stuck = newer.exhausted() && (2 * newer.noted() < newer.passed() || ++job->turns > kFetchTurnsMax);
    return stuck ? fetch_anew(job, true) : submit_fetch(job);
  }
  for (size_t i = 0; i < job->rows.size(); ++i)
    result.rows.push_back(newest_of(job->request.rows[i], cleared ? std::nullopt : std::move(job->rows[i]), unseen));
  job->done(std::move(result));
}

}  // namespace cairn::storage
