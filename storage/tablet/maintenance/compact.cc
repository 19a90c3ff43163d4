// A tablet's compactions: one at a time, as its strategy picks them. A job reads and writes in the background, its
// result is one manifest edit, and the loop installs the new version. An incremental compaction is a chain of such
// jobs: each writes one table and takes what is in it out of the inputs, so it can end between any two of them, by a
// crash too.
#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/paranoid_checks.h"
#include "storage/compaction/full.h"
#include "storage/compaction/pickers.h"
#include "storage/compaction/plan_invariants.h"
#include "storage/compaction/strategy.h"
#include "storage/sstable/key_sketch.h"
#include "storage/tablet/tablet_impl.h"
#include "storage/version/cursors.h"
#include "storage/version/large_block_source.h"

namespace cairn::storage {
namespace {

constexpr uint64_t kKeptMax = 16u << 20;  // bytes of blocks that one job brings to the cache: well below a millisecond
constexpr uint64_t kLongCompactionBytes = 256U << 20;
constexpr Duration kWaitForRoom = kSecond;
constexpr uint64_t kFreshMs = 10'000;  // of estimates: rows expire meanwhile

bool contains(const std::vector<uint64_t>& ids, uint64_t id) { return std::ranges::find(ids, id) != ids.end(); }

// Some tables of a version merged, with all they need.
class CompactionCursor final : public RowCursor {
 public:
  CompactionCursor(std::shared_ptr<const Version> version, const std::vector<uint64_t>& inputs)
      : version_(std::move(version)) {
    for (const Run& run : version_->runs) {
      Run part;
      for (size_t i = 0; i < run.tables.size(); ++i) {
        if (!contains(inputs, run.infos[i].id)) continue;
        part.infos.push_back(run.infos[i]);
        part.tables.push_back(run.tables[i]);
      }
      if (!part.tables.empty()) runs_.push_back(std::move(part));
    }
    std::vector<std::unique_ptr<TwoWayCursor>> children;
    std::vector<PrefixView> prefixes;
    for (Run& run : runs_) {
      children.push_back(run_cursor(run, source_));
      run.note_prefixes();
      prefixes.insert(prefixes.end(), run.prefixes.begin(), run.prefixes.end());
    }
    merge_ = std::make_unique<MergeCursor>(std::move(children), std::move(prefixes));
    version_.reset();  // inputs may go as soon as nobody else reads them
  }
  CursorState seek(std::string_view lower) override { return merge_->seek(lower); }
  CursorState next() override { return merge_->next(); }
  const Row& row() const override { return merge_->row(); }
  const Error& error() const override { return merge_->error(); }
  uint64_t bytes_read() const { return source_.stored_bytes_read(); }
  std::optional<StoredCopy> find_stored_copy(const Row& row) const { return source_.find_stored_copy(row); }

 private:
  std::shared_ptr<const Version> version_;
  std::vector<Run> runs_;
  LargeBlockSource source_;
  std::unique_ptr<MergeCursor> merge_;
};

// The prefixes below `from` are left out, because an earlier output has them.
std::vector<PrefixTombstone> merge_prefixes(const Tables& inputs, std::string_view from) {
  PrefixTombstones prefixes;
  for (const auto& [info, table] : inputs) {
    for (const PrefixTombstone& deleted : table->prefixes().list()) {
      if (deleted.prefix >= from && concerns(info, deleted.prefix))
        prefixes.add(deleted.prefix, deleted.sequence, deleted.time_ms);
    }
  }
  return prefixes.list();
}

// A table stays until its last row has left it, so an incremental compaction may write one of each run a second time.
uint64_t held_by_chain(const Version& version, const CompactionPlan& plan) {
  uint64_t bytes = 0;
  for (const Run& run : version.runs) {
    uint64_t largest = 0;
    for (const SstableInfo& info : run.infos)
      largest = std::max(largest, contains(plan.inputs, info.id) ? own_bytes(info) : 0);
    bytes += largest;
  }
  return bytes;
}

std::vector<uint64_t> ids_of_tables(const Version& version) {
  std::vector<uint64_t> ids;
  for (const Run& run : version.runs) {
    for (const SstableInfo& info : run.infos) ids.push_back(info.id);
  }
  return ids;
}

// Counts the runs by which compactions lag behind writes. Closed time windows are meant to stay, and the tables that an
// earlier strategy has left (`inherited`) are no fault of today's writes.
size_t count_unmerged_runs(const Version& version, const CompactionChoice& choice,
                           const std::vector<uint64_t>& inherited) {
  if (version.runs.size() <= kUnmergedRunsWithoutDelay) return 0;  // So few are no backlog.
  const bool has_windows = choice.windows().for_plain_rows(choice.kind()) == StrategyKind::kTwcs;
  size_t runs = 0;
  std::vector<SstableInfo> windowed;
  for (const Run& run : version.runs_of(Family::kPlain)) {
    if (contains(inherited, run.infos.front().id)) continue;
    ++runs;
    if (has_windows) windowed.insert(windowed.end(), run.infos.begin(), run.infos.end());
  }
  return windowed.empty() ? runs : choice.strategy().tier0_runs({windowed, {}});
}

// How the inputs of a compaction change. `rest`: the first key that stays in them.
TabletEdit edit_of(uint64_t life, const Version& version, const CompactionPlan& plan,
                   const std::optional<std::string>& rest) {
  TabletEdit edit;
  edit.life = life;
  for (const Run& run : version.runs) {
    for (const SstableInfo& info : run.infos) {
      if (!contains(plan.inputs, info.id)) continue;
      const bool stays = rest && (info.span_end.empty() || info.span_end > *rest);
      if (stays) {
        // A table whose rows all stay is left alone: deleted prefixes in front of them do no harm.
        if (info.smallest < *rest) edit.trimmed.emplace_back(info.id, *rest);
        continue;
      }
      edit.removed.push_back(info.id);
      if (plan.kind != CompactionPlan::Kind::kMove) continue;
      SstableInfo moved = info;
      moved.run = plan.output_run;
      moved.level = plan.output_level;
      edit.add(moved);
    }
  }
  return edit;
}

}  // namespace

Tables with_infos(std::vector<std::shared_ptr<Sstable>> tables, uint64_t run, uint32_t level) {
  Tables out;
  for (auto& table : tables) {
    SstableInfo info = table->info();
    info.id = table->number();
    info.run = run;
    info.level = level;
    out.emplace_back(std::move(info), std::move(table));
  }
  return out;
}

void TabletImpl::set_strategy(StrategyKind kind) {
  if (kind != choice_.kind()) {
    reshaped_ = ids_of_tables(*version_);
    shape_.reset();
    choice_ = {kind, choice_.windows(), store_.strategy(kind), store_.options().compaction};
  }
  maybe_compact();
}

void TabletImpl::set_windows(const TimeWindows& windows) {
  if (windows == choice_.windows()) return;
  if (choice_.kind() == StrategyKind::kTwcs) reshaped_ = ids_of_tables(*version_);
  choice_ = {choice_.kind(), windows, store_.strategy(choice_.kind()), store_.options().compaction};
  shape_.reset();
}

// Only a tablet that compacts has a backlog, since slower writes would not help one that cannot.
void TabletImpl::maybe_compact() {
  if (compacting_ && !dropped_)
    store_.jobs().backlog().note(range_, count_unmerged_runs(*version_, choice_, reshaped_));
  if (compacting_ || compaction_timer_ != 0 || frozen_ || corruption_ || dropped_ || store_.failed()) return;
  if (start_full()) return;
  const std::vector<SstableInfo> infos = tables();
  const StoreSpace& space = store_.space();
  const LsmView view{infos, {}, dead_before_ms(), space.room_bytes(), applied_.time_ms};
  auto plan = choice_.strategy().pick(view);
  if (!plan) reshaped_ = {};
  if (!plan && expiry_window_ms_ != 0) {
    const LsmView plain = view.only(Family::kPlain);
    plan = partly_expired(plain, expiry_window_ms_);
    if (!plan) plan = leftover_tombstones(plain, expiry_window_ms_, store_.options().compaction.twcs.table_bytes_max);
  }
  if (plan && plan->kind == CompactionPlan::Kind::kMerge && space.disk_is_full()) plan.reset();
  if (!plan && !space.reclaims()) plan = sweeper_.pick({infos, {}});
  if (plan) start_compaction(std::move(*plan));
}

TreeShape TabletImpl::shape() {
  if (shape_ && applied_.time_ms < shape_time_ms_ + kFreshMs) return *shape_;
  const std::vector<SstableInfo> infos = tables();
  shape_ = measure_tree({infos, {}, applied_.time_ms}, choice_.strategy());
  shape_time_ms_ = applied_.time_ms;
  uint64_t left = 0;
  for (const SstableInfo& info : infos) left += contains(reshaped_, info.id) ? info.bytes : 0;
  shape_->reshape_bytes = std::min(left, shape_->pending_bytes);
  return *shape_;
}

bool chain_fits(const TabletImpl& tablet, const CompactionPlan& plan, const ClaimDisk& claim, uint64_t beside) {
  const uint64_t held = std::min(held_by_chain(*tablet.version(), plan), tablet.stats().amplification.live_bytes);
  return try_claim(claim, held + beside, DiskUse::kFreeing).has_value();
}

void TabletImpl::start_compaction(CompactionPlan plan) {
  assert_if_paranoid([&] { return check_invariants(plan, tables()); });
  compacting_ = true;
  store_.jobs().backlog().note(range_, count_unmerged_runs(*version_, choice_, reshaped_));
  compaction_began_ = store_.env().clock->now();
  if (plan.kind != CompactionPlan::Kind::kMerge) return commit_compaction(std::move(plan), {}, std::nullopt);
  uint64_t bytes_in = 0;
  OutputPlan output = output_plan(plan, bytes_in);
  // It would only fill the disk, and fail then.
  const uint64_t bytes_out =
      plan.swept_to_bytes.value_or(plan.incremental ? std::min(bytes_in, plan.output_table_bytes_max) : bytes_in);
  const bool can_end = !plan.incremental || !plan.from.empty() || chain_fits(*this, plan, store_.env().claim);
  auto claim = can_end ? store_.space().claim_for(plan, bytes_out) : std::nullopt;
  if (!claim && store_.env().claim && plan.strategy != kFullCompaction) return compaction_failed(plan, std::nullopt);
  if (!claim) {
    return compaction_failed(plan, Error{ErrorCode::kNoSpace, "a compaction needs " + std::to_string(bytes_out) +
                                                                  " bytes of disk, and fewer are free"});
  }
  auto cursor = std::make_unique<CompactionCursor>(version_, plan.inputs);
  const CompactionCursor* const source = cursor.get();  // lives as long as the job
  output.find_stored_copy = [source](const Row& row) { return source->find_stored_copy(row); };
  auto job = std::make_shared<OutputJob>(std::move(output), std::move(cursor));
  const JobKind kind = bytes_out > kLongCompactionBytes ? JobKind::kLongCompaction : JobKind::kCompaction;
  auto step = [job, source, moved = uint64_t{0}, plan = std::move(plan), loop = store_.env().loop,
               claim = std::make_shared<TempBytes>(std::move(*claim)), bytes_out, weak = weak_from_this(),
               life = life_]() mutable -> PacedSlice {
    if (weak.expired()) return {};
    const bool more = job->step();
    claim->set(more ? bytes_out - std::min(bytes_out, job->bytes_so_far()) : 0);
    const uint64_t now = std::max(moved, source->bytes_read() + job->older_bytes_read() + job->bytes_so_far());
    const uint64_t bytes = now - std::exchange(moved, now);
    if (more) return {true, bytes};
    loop->post([job, plan, weak, life] {
      const auto self = weak.lock();
      if (self && self->life_ == life && !self->dropped_) self->compaction_done(job, plan);
    });
    return {false, bytes};
  };
  store_.jobs().submit(kind, std::move(step));
}

OutputPlan TabletImpl::output_plan(const CompactionPlan& plan, uint64_t& bytes_in) const {
  uint64_t oldest = ~0ull;
  SequenceRange sequences{~0ull, 0};
  Tables with_prefixes;
  for (const Run& run : version_->runs) {
    for (size_t i = 0; i < run.tables.size(); ++i) {
      const SstableInfo& info = run.infos[i];
      if (!contains(plan.inputs, info.id)) continue;
      oldest = std::min(oldest, run.number);
      bytes_in += info.bytes;
      sequences.min = std::min(sequences.min, info.min_sequence.value);
      sequences.max = std::max(sequences.max, info.max_sequence.value);
      if (!run.tables[i]->prefixes().empty()) with_prefixes.emplace_back(info, run.tables[i]);
    }
  }
  const auto& shared = store_.shared();
  OutputPlan output;
  output.fs = shared->fs;
  output.dir = shared->sst_dir;
  output.tables = shared->tables;
  output.new_number = [shared] { return shared->new_number(); };
  // The oldest run stays for long, and most of the bytes are in it. So does every merged run of blocks.
  const bool blocks = is_block_run(plan.output_run);
  const bool stays = blocks || (!version_->runs.empty() && oldest == version_->runs.back().number);
  output.writer = store_.writer_options(stays ? compression_ : fast_compression());
  output.writer.filter = FilterKind::kFuse;  // what a compaction writes stays for a while
  output.table_bytes_max = plan.output_table_bytes_max;
  output.table_rows_max = store_.options().table_rows_max;
  output.one_table = plan.incremental;
  output.run = plan.output_run;
  output.level = plan.output_level;
  output.older.emplace(version_, oldest);
  if (plan.swept_to_bytes) output.newer.emplace(version_, oldest);
  output.now_ms = blocks ? applied_.time_ms : dead_before_ms();
  output.list_prefixes = [inputs = std::move(with_prefixes), from = plan.from] { return merge_prefixes(inputs, from); };
  output.version = version_;
  output.sequences = sequences;
  output.keep_bytes = std::min(store_.cache().room() / 4, kKeptMax);
  output.all_kept_bytes = shared->kept_bytes;
  output.all_kept_bytes_max = 4 * output.keep_bytes;  // Up to four compactions run at once.
  output.temp = TempBytes(shared->temp_bytes);
  return output;
}

void TabletImpl::compaction_done(const std::shared_ptr<OutputJob>& job, CompactionPlan plan) {
  if (frozen_) return compaction_ended();  // What the job has written goes with it.
  if (job->error()) {
    // Damaged inputs are the end of it.
    if (job->source_failed()) report_corruption(*job->error());
    return compaction_failed(plan, *job->error());
  }
  store_.mutable_metrics().bytes_compacted_out.add(job->bytes_written());
  amplification_.compacted_out_bytes += job->bytes_written();
  store_.mutable_metrics().bytes_expired_read.add(job->expired_bytes());
  amplification_.expired_read_bytes += job->expired_bytes();
  moved_by(plan).written.add_owned(job->bytes_written());
  uninstalled_ = job->take_temp();
  if (job->rest()) plan.from = *job->rest();
  auto written = job->take();
  for (KeptBlock& kept : job->take_kept()) kept_blocks_.emplace_back(written[kept.table]->cached(), std::move(kept));
  Tables output = with_infos(std::move(written), plan.output_run, plan.output_level);
  commit_compaction(std::move(plan), std::move(output), job->rest());
}

void TabletImpl::compaction_ended() {
  compacting_ = false;
  store_.jobs().backlog().note(range_, 0);
  uninstalled_ = {};
  store_.mutable_metrics().compaction_ns.add_owned(store_.env().clock->now() - compaction_began_);
  store_.sample_rates();
}

TabletStoreMetrics::Moved& TabletImpl::moved_by(const CompactionPlan& plan) {
  const StrategyKind kind = parse_strategy_kind(plan.strategy).value_or(choice_.kind());  // on request: it has no name
  return store_.mutable_metrics().moved[static_cast<size_t>(kind)][static_cast<size_t>(plan.cause)];
}

// Whatever was picked is picked again later.
void TabletImpl::compaction_failed(const CompactionPlan& plan, const std::optional<Error>& error) {
  compaction_ended();
  if (error && plan.strategy == kFullCompaction) end_full(*error);
  if (corruption_) return;
  if (!error || error->code == ErrorCode::kNoSpace) store_.space().hurry_deletions();
  const Duration delay = error ? compaction_errors_.failed(*error, store_.env().clock->wall_ms()) : kWaitForRoom;
  compaction_timer_ = store_.env().loop->run_after(delay, [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (!self) return;
    self->compaction_timer_ = 0;
    self->maybe_compact();
  });
}

void TabletImpl::commit_compaction(CompactionPlan plan, Tables output, std::optional<std::string> rest) {
  committing_ = true;
  if (plan.kind != CompactionPlan::Kind::kMerge) store_.space().make_room_for_edit();
  // Inputs that a clear has taken meanwhile make the edit unfit, as they should.
  TabletEdit edit = edit_of(life_, *version_, plan, rest);
  for (const uint64_t id : plan.inputs) {
    const bool there = std::ranges::any_of(version_->runs, [&](const Run& run) {
      return std::ranges::find(run.infos, id, &SstableInfo::id) != run.infos.end();
    });
    if (!there) edit.removed.push_back(id);
  }
  for (const auto& [info, table] : output) edit.added.push_back(info);
  store_.env().background->submit(
      JobPriority::kLow,
      [shared = store_.shared(), edit = std::move(edit), plan = std::move(plan), output = std::move(output),
       life = life_, loop = store_.env().loop, store = store_.alive(), weak = weak_from_this()]() mutable {
        auto result = std::make_shared<Result<bool>>(shared->manifest->commit({edit}));
        // After any other failure the edit may be in the file all the same: then the output must stay.
        const bool unwritten = *result ? !**result : result->error().code == ErrorCode::kNoSpace;
        if (unwritten) retire_all(output, shared->deleter);
        loop->post([result, edit = std::move(edit), plan = std::move(plan), output = std::move(output), weak, life,
                    store, deleter = shared->deleter]() mutable {
          const auto self = weak.lock();
          if (self && self->life_ == life && !self->dropped_) {
            return self->compaction_committed(std::move(*result), std::move(plan), edit, std::move(output));
          }
          // Dropped since: its version did not have them.
          if (!store.expired() && *result) retire_all(output, deleter);
        });
        return false;
      });
}

void TabletImpl::compaction_committed(Result<bool> result, CompactionPlan plan, const TabletEdit& edit, Tables output) {
  auto kept_blocks = std::exchange(kept_blocks_, {});
  committing_ = false;
  if (!result) {
    if (result.error().code != ErrorCode::kNoSpace) store_.fatal(result.error());
    compaction_failed(plan, result.error());
    return check_quiet();
  }
  compaction_ended();
  compaction_errors_.succeeded();
  // Unfit: a clear was faster.
  const bool installed = *result && install_compaction(plan, edit, std::move(output));
  if (frozen_) return check_quiet();
  if (!installed) return maybe_compact();
  for (auto& [table, kept] : kept_blocks) store_.bring_to_cache(std::move(table), kept.ordinal, std::move(kept.block));
  std::erase_if(plan.inputs, [&](uint64_t id) { return contains(edit.removed, id); });
  const bool goes_on = plan.strategy == kFullCompaction || plan.strategy == choice_.strategy().name();
  if (plan.incremental && !plan.inputs.empty() && goes_on && !corruption_) {
    return start_compaction(std::move(plan));
  }
  store_.mutable_metrics().compactions.add();
  maybe_compact();
}

bool TabletImpl::install_compaction(const CompactionPlan& plan, const TabletEdit& edit, Tables output) {
  Tables old = tables_of(*version_), tables;
  const auto inputs = std::ranges::count_if(old, [&](const auto& t) { return contains(plan.inputs, t.first.id); });
  if (static_cast<size_t>(inputs) < plan.inputs.size()) {
    // A clear that entered the manifest later was reported earlier: the output is as dead as its inputs.
    retire_all(output, store_.shared()->deleter);
    return false;
  }
  if (census_) census_->account_for_expired_rows(*version_, plan);
  std::vector<std::shared_ptr<const void>> dead;
  uint64_t bytes_in = 0;  // an input that several slices read counts once, when the last of them has taken it
  uint64_t bytes_dropped = 0;
  for (auto& [info, table] : old) {
    if (contains(edit.removed, info.id)) {
      const auto moved = std::ranges::find(edit.added, info.id, &SstableInfo::id);
      if (moved == edit.added.end()) {
        if (plan.kind == CompactionPlan::Kind::kMerge) bytes_in += info.bytes;
        if (plan.kind == CompactionPlan::Kind::kDrop) bytes_dropped += own_bytes(info);
        table->retire(store_.shared()->deleter);
        dead.push_back(std::move(table));
        continue;
      }
      info = *moved;
    }
    const auto trim = std::ranges::find(edit.trimmed, info.id, &std::pair<uint64_t, std::string>::first);
    if (trim != edit.trimmed.end()) {
      CAIRN_ASSERT_MSG(trim->second >= info.smallest, "a table is only ever trimmed further");
      info.smallest = trim->second;
    }
    tables.emplace_back(std::move(info), std::move(table));
  }
  store_.mutable_metrics().bytes_compacted_in.add(bytes_in);
  store_.mutable_metrics().bytes_dropped.add(bytes_dropped);
  amplification_.dropped_bytes += bytes_dropped;
  moved_by(plan).read.add_owned(bytes_in);
  uint64_t bytes_out = 0;
  for (const auto& [info, table] : output) bytes_out += info.bytes;
  if (census_ && bytes_in + bytes_dropped > bytes_out) census_->dropped(bytes_in + bytes_dropped - bytes_out);
  amplification_.compacted_in_bytes += bytes_in;
  for (auto& entry : output) tables.push_back(std::move(entry));
  set_version(make_version(std::move(tables), store_.options().families), std::move(dead));
  return true;
}

double TabletImpl::stored_share() const {
  uint64_t stored = 0, raw = 0;
  for (const Run& run : version_->runs) {
    for (const auto& table : run.tables) {
      stored += table->info().bytes;
      raw += table->properties().raw_bytes;
    }
  }
  return raw == 0 ? 1 : static_cast<double>(stored) / static_cast<double>(raw);
}

void TabletImpl::set_version(std::shared_ptr<const Version> version, std::vector<std::shared_ptr<const void>> dead) {
  std::vector<const Sstable*> kept;
  for (const Run& run : version->runs) {
    for (const auto& table : run.tables) kept.push_back(table.get());
  }
  std::ranges::sort(kept);
  auto before = std::exchange(version_, std::move(version));
  store_.tables_changed();
  hot_life_ = store_.hot_rows().new_life();
  for (const Run& run : before->runs) {
    for (const auto& table : run.tables) {
      if (!std::ranges::binary_search(kept, table.get())) store_.drop_from_cache(table->cached());
    }
  }
  live_bytes_.reset();
  shape_.reset();
  next_dead_ms_ = ~0ull;
  for (const Run& run : version_->runs) {
    for (const SstableInfo& info : run.infos) {
      if (info.expiring > 0) next_dead_ms_ = std::min(next_dead_ms_, info.dead_from_ms);
    }
  }
  waste_.keep_only(*version_);
  dead.push_back(std::move(before));
  store_.release_in_background(std::move(dead));
}

// Rows that would be left if everything were merged into one run, times what a row takes.
uint64_t TabletImpl::estimate_live() const {
  if (live_bytes_ && applied_.time_ms < live_time_ms_ + kFreshMs) return *live_bytes_;
  live_time_ms_ = applied_.time_ms;
  KeySketch sketch;
  uint64_t entries = 0, tombstones = 0, bytes = 0, unsketched = 0;
  for (const Run& run : version_->runs) {
    for (size_t i = 0; i < run.tables.size(); ++i) {
      const SstableInfo& info = run.infos[i];
      if (info.expiring > 0 && info.dead_from_ms <= applied_.time_ms) continue;
      const uint64_t own = own_entries(info);
      entries += own;
      tombstones += info.tombstones * own / std::max<uint64_t>(info.entries, 1);
      bytes += own_bytes(info);
      // The sketch is the whole file's.
      if (info.shared || !sketch.join(run.tables[i]->properties().sketch)) unsketched += own;
    }
  }
  if (entries == 0 || tombstones >= entries) return *(live_bytes_ = 0);
  const double keys = std::min(sketch.estimate() + static_cast<double>(unsketched), static_cast<double>(entries));
  const double rows = std::max(0.0, keys - static_cast<double>(tombstones));
  live_bytes_ = static_cast<uint64_t>(rows * static_cast<double>(bytes) / static_cast<double>(entries - tombstones));
  return *live_bytes_;
}

}  // namespace cairn::storage
