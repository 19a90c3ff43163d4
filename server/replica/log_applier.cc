#include "server/replica/log_applier.h"

#include "base/assert.h"
#include "base/plant.h"
#include "server/call/cut_steps.h"
#include "server/commands/index/index_rows.h"
#include "server/replica/commit/change_log.h"
#include "server/replica/leadership.h"
#include "server/replica/waiting/stored_receipts.h"

namespace cairn::server {
namespace {
constexpr Duration kAfterFailedSplit = 500 * kMillisecond;

// Returns the first operations of an entry that can be applied separately. `count` is the wanted number on input and
// the actual number on output. A CLEAR is never separated from the operations after it. Nor are the postings of a
// document from each other, or a search between two parts would find it neither by its old terms nor by its new ones.
std::string_view leading_batch_operations(std::string_view operations, size_t& count) {
  storage::BatchReader reader(operations);
  storage::Op op;
  size_t found = 0;
  while ((found < count || indexing::is_posting_row(op.key)) && reader.next(op)) {
    if (op.kind == storage::OpKind::kClear) return operations;
    ++found;
  }
  count = found;
  return reader.ok() ? operations.substr(0, operations.size() - reader.rest().size()) : operations;
}

// The tablet's state outlives a restart and travels with a snapshot, so no later leader of the range misses the fence.
Result<void> store_fence_index(ReplicaState& replica, const storage::AppliedPosition& position, LogIndex fence_index) {
  replica.shape.fence_index = std::max(replica.shape.fence_index, fence_index);
  std::string state;
  sharding::encode(state, replica.shape);
  return replica.tablet.apply_state(position, std::move(state));
}

// A restart or a snapshot loses the log entries that show the downtime, so the descriptor keeps it.
Result<void> store_downtime(ReplicaState& replica, const storage::AppliedPosition& position) {
  if (replica.host.level() < kLastingTokensLevel) return {};
  replica.shape.downtime = replica.due_keys.downtime();
  return store_fence_index(replica, position, {});
}

std::string state_for_flush(const ReplicaState& replica, const std::string& state) {
  if (replica.host.level() < kStoredReceiptsLevel || replica.range.value == 0 || replica.convergent()) return state;
  return state_with_receipts(state, replica.range, replica.tablet.applied().index, replica.write_receipts,
                             replica.receipts);
}
}  // namespace

LogApplier::LogApplier(ReplicaState& replica, const std::unique_ptr<Leadership>& leadership)
    : replica_(replica), leadership_(leadership), blank_(!replica.shape.is_first() && !replica.convergent()) {
  load_descriptor_from_tablet();
  load_receipts_from_tablet();
  replica_.tablet.complete_state_by([&replica, life = replica.life.watch()](const std::string& state) {
    return life.expired() ? state : state_for_flush(replica, state);
  });
  replica_.clock.start(replica_.tablet.applied().time_ms, replica_.loop.wall_ms(), replica_.loop.now());
}

void LogApplier::committed(const std::vector<consensus::Entry>& entries) {
  if (entries.empty()) return;
  const Instant began = replica_.loop.now();
  for (const consensus::Entry& entry : entries) {
    const bool shape = entry.type == consensus::EntryType::kShape;
    const bool unhindered = unapplied_.size() == deferred_ && !shape && !reshaping_ &&
                            entry.payload.size() <= replica_.options.applied_whole_max;
    if (unhindered && deferred_ == 0 && entry.payload.size() <= replica_.options.applied_at_once_max) {
      size_t all = ~size_t{0};
      (void)apply_next_part_of_entry(entry, all);
      continue;
    }
    if (leadership_) leadership_->batches().mark_batch_committed_at(entry.index);
    if (unhindered) ++deferred_;
    unapplied_.push_back(entry);
  }
  if (deferred_ == 0) replica_.metrics.apply_duration.record_owned(replica_.loop.now() - began);
  unapplied_.size() > deferred_ ? apply_later() : replica_.touch();
}

void LogApplier::apply_later() {
  if (unapplied_.empty() || std::exchange(applying_later_, true)) return;
  replica_.loop.run_later(replica_.life.guard([this] { apply_next_slice(); }));
}

// Applies all deferred entries. With a limit, entries could be committed faster than they are applied.
void LogApplier::apply_deferred_entries() {
  CAIRN_ASSERT(deferred_ <= unapplied_.size());
  const Instant began = replica_.loop.now();
  for (; deferred_ > 0; --deferred_, unapplied_.pop_front()) {
    size_t all = ~size_t{0};
    (void)apply_next_part_of_entry(consensus::Entry(unapplied_.front()), all);
  }
  replica_.metrics.apply_duration.record_owned(replica_.loop.now() - began);
}

void LogApplier::apply_next_slice() {
  applying_later_ = false;
  if (changes_tablet()) return;  // Applying resumes when the change of the tablet has finished.
  if (deferred_ > 0) apply_deferred_entries();
  size_t left = replica_.options.operations_at_once;
  bool held = false;  // True: a split entry cannot be applied yet.
  while (!unapplied_.empty() && left > 0 && !held) {
    const consensus::Entry entry = unapplied_.front();
    const bool done = apply_next_part_of_entry(entry, left);
    if (done) unapplied_.pop_front();
    held = !done && entry.type == consensus::EntryType::kShape;
  }
  if (!held) apply_later();
  replica_.touch();
  if (replica_.log.report_applied_index_to_core()) replica_.log.process_core_output();
}

// Applies the next part of an entry, and subtracts its operations from `operations_left`. True: the entry is complete.
bool LogApplier::apply_next_part_of_entry(const consensus::Entry& entry, size_t& operations_left) {
  storage::AppliedPosition position = replica_.tablet.applied();
  if (entry.index <= position.index) return true;  // The tablet has this entry already, as in a replay after a restart.
  position.index = entry.index;
  position.term = entry.term;
  if (entry.type == consensus::EntryType::kShape) return apply_descriptor_change(entry, position);
  const auto data = entry.type == consensus::EntryType::kData ? DataEntry::decode(entry.payload.view()) : DataEntry();
  if (!data || entry.type > consensus::EntryType::kShape)
    return skip_entry_and_fail_replica({ErrorCode::kCorruption, "an entry is malformed"});
  if (entry.type == consensus::EntryType::kData) {
    const uint64_t before_ms = position.time_ms;
    position.time_ms = data->time_ms != 0 ? data->time_ms : std::max(before_ms, entry.time_ms);
    if (!leadership_ || entry.term != leadership_->term())
      replica_.clock.followed(position.time_ms, replica_.loop.now());
    if (parts_applied_ == 0) replica_.due_keys.count_downtime(before_ms, position.time_ms, entry.term);
    if (replica_.retention.key_window_ms != 0) [[unlikely]]
      replica_.due_keys.choose_expiry_method();
    if (!replica_.shape.feed.empty()) [[unlikely]]
      replica_.due_keys.keep_expired_rows_for_feed(position.time_ms);
  }
  position.version_counter = std::max(position.version_counter, data->version_counter);
  // The marker of a consistent snapshot is not stored as a row, so it causes no additional SSTable.
  const std::optional<CutMark> cut = decode_snapshot_marker(data->operations);
  const std::string_view operations = cut ? "" : data->operations.substr(part_place_);
  size_t count = operations_left;
  const bool whole = entry.payload.size() <= replica_.options.applied_whole_max && part_place_ == 0;
  const std::string_view part = whole ? operations : leading_batch_operations(operations, count);
  const bool last = part.size() == operations.size();
  if (last) {  // The last part may begin a flush, which has to store the receipts of this entry too.
    replica_.receipts.store_applied_receipts(entry.index, position.time_ms, data->receipts);
    replica_.write_receipts.store_applied_receipts(entry.index, position.time_ms, data->write_receipts);
  }
  const bool stores_fence = cut && cut->fence.is_stored && !CAIRN_PLANTED("fence-not-stored");
  if (const auto applied = stores_fence ? store_fence_index(replica_, position, cut->fence.index)
                                        : replica_.tablet.apply_part(position, part, parts_applied_, last);
      !applied) {
    parts_applied_ = part_place_ = 0;
    return skip_entry_and_fail_replica(applied.error());
  }
  replica_.intents.update_from_applied_writes(part);
  if (change_log_) [[unlikely]]
    change_log_->record(entry.index, part);
  if (const auto expiring = replica_.expiring_keys.lock()) expiring->update_from_applied_writes(part);
  if (replica_.range.value == 0 && !part.empty()) replica_.host.applied(replica_.self, part);
  // The number of operations in a whole entry is estimated from its size.
  operations_left -= std::min(operations_left, whole ? part.size() / 64 + 1 : count);
  parts_applied_ = last ? 0 : parts_applied_ + count;
  part_place_ = last ? 0 : part_place_ + part.size();
  if (last) {
    if (replica_.due_keys.downtime() != replica_.shape.downtime) [[unlikely]] {
      if (const auto stored = store_downtime(replica_, position); !stored)
        return skip_entry_and_fail_replica(stored.error());
    }
    replica_.metrics.entries_applied.add_owned();
    if (TracedEntries& traced = replica_.traces.entries(); traced.any()) [[unlikely]]
      traced.record_entry_applied(replica_.range, entry.index);
    if (cut && cut->fence.index.value != 0)
      replica_.host.block_writes_if_metadata_lags(replica_.self, cut->fence.index);
    if (cut && sound()) replica_.host.snapshot_replica_at_marker(replica_.self, cut->cut);
  }
  if (leadership_)
    leadership_->batches().record_apply_progress(entry.index, last ? SIZE_MAX : kBatchHeader + part_place_);
  return last;
}

// False: the entry is not applied yet.
bool LogApplier::apply_descriptor_change(const consensus::Entry& entry, const storage::AppliedPosition& position) {
  auto shape = ShapeEntry::decode(entry.payload.view());
  // A read triggers heartbeats, which tell the followers of the commit at once.
  if (leadership_) replica_.log.step(consensus::Read{0});
  if (!shape) return skip_entry_and_fail_replica({ErrorCode::kCorruption, "a shape entry is malformed"});
  shape->range.fence_index = std::max(shape->range.fence_index, replica_.shape.fence_index);
  shape->range.downtime = replica_.shape.downtime;
  if (shape->step == ShapeEntry::Step::kSplit) {
    // A corrupt replica does not split. It waits for a snapshot that was taken after this entry.
    if (!sound() || replica_.loop.now() < reshape_at_) return false;
    reshape_at_ = replica_.loop.now() + kAfterFailedSplit;
    begin_reshape();
    replica_.host.apply_range_split(replica_.self, shape->range, position);
    return false;
  }
  std::string state;
  sharding::encode(state, shape->range);
  // A blank replica needs a snapshot with a descriptor, so a restart must not lose the first one that is stored.
  const bool is_first_state = descriptor_of_state(replica_.tablet.state()).empty();
  const auto applied = replica_.tablet.apply_state(position, std::move(state));
  if (!applied) return skip_entry_and_fail_replica(applied.error());
  load_descriptor_from_tablet();
  shape_index_ = entry.index;
  merge_flushes_ = 0;
  if (is_first_state || replica_.shape.order.kind != sharding::RangeOrder::Kind::kMove) replica_.tablet.flush();
  replica_.host.status_changed(replica_.self);
  return true;
}

// Skips an entry that cannot be applied, and reports the replica as failed. Always returns true: the entry is done
// with.
bool LogApplier::skip_entry_and_fail_replica(const Error& error) {
  skipped_ = true;
  if (change_log_) change_log_->forget_up_to(replica_.core().commit_index());
  replica_.write_receipts.missed_up_to(replica_.core().commit_index());
  replica_.receipts.missed_up_to(replica_.core().commit_index());
  replica_.host.schedule_replica_repair(replica_.self, error);
  return true;
}

void LogApplier::load_descriptor_from_tablet() {
  auto state = sharding::decode_range_descriptor(descriptor_of_state(replica_.tablet.state()));
  if (!state) return;
  // The expiry of fenced keys was skipped, and the tablet reports a key only once.
  if (!std::ranges::includes(state->fenced, replica_.shape.fenced)) replica_.tablet.report_due_again();
  replica_.shape = std::move(*state);
  if (CAIRN_PLANTED("fence-ignored")) replica_.shape.fenced.clear();
  replica_.due_keys.adopt_stored_downtime();
  blank_ = false;
}

void LogApplier::load_receipts_from_tablet() {
  const LogIndex applied = replica_.tablet.applied().index;
  if (auto stored = receipts_of_state(replica_.tablet.state(), replica_.range, applied)) {
    replica_.write_receipts = std::move(stored->writes);
    replica_.receipts = std::move(stored->blocking);
  } else {
    replica_.write_receipts.missed_up_to(applied);
    replica_.receipts.missed_up_to(applied);
  }
}

bool LogApplier::may_follow() const {
  return !changes_tablet() && !blank_ && parts_applied_ == 0 && !replica_.core().suspect() &&
         !replica_.core().damaged();
}

const Intents* LogApplier::intents() {
  Intents& intents = replica_.intents;
  if (intents.known()) return &intents;
  if (intents.loading() || changes_tablet()) return nullptr;
  const uint64_t load = intents.begin_load();
  const storage::RowPage page{.prefix = std::string(kTransactionRows), .start_after = {}};
  PageRows rows;
  const auto collect = [&](std::string_view key, std::string_view value) {
    rows.emplace_back(key, value);
    return true;
  };
  const bool has_none = replica_.range.value == 0 || replica_.convergent();
  if (has_none || replica_.tablet.scan(page, collect)) {
    intents.end_load(load, has_none ? PageRows() : rows);
    return &intents;
  }
  replica_.tablet.fetch({{}, {page}, nullptr}, replica_.life.guard([this, load](Result<storage::FetchResult> result) {
    if (!result) return replica_.intents.known() ? void() : replica_.intents.reset_to_unloaded();
    replica_.intents.end_load(load, result->prefixes.front());
    if (leadership_) replica_.host.status_changed(replica_.self);
  }));
  return nullptr;
}

bool LogApplier::may_install_snapshot(const storage::AppliedPosition& position) const {
  if (changes_tablet() || replica_.core().role() == consensus::Role::kLeader) return false;
  const LogIndex commit = replica_.core().commit_index();
  return position.index > commit || (replica_.core().damaged() && position.index == commit);
}

void LogApplier::end_install(bool ok, const storage::AppliedPosition& position, const std::string& configuration) {
  installing_ = false;
  apply_later();
  if (!ok) return;
  parts_applied_ = part_place_ = 0;
  replica_.intents.reset_to_unloaded();
  skipped_ = false;
  if (change_log_) change_log_->forget_up_to(position.index);
  load_descriptor_from_tablet();
  if (!replica_.shape.feed.empty()) replica_.due_keys.keep_expired_rows_for_feed(position.time_ms);
  load_receipts_from_tablet();
  replica_.clock.followed(position.time_ms, replica_.loop.now());
  replica_.due_keys.choose_expiry_method();
  replica_.log.report_snapshot_installed(
      {.index = position.index, .term = position.term, .configuration = configuration, .time_ms = position.time_ms});
}

void LogApplier::end_reshape() {
  reshaping_ = false;
  const uint64_t generation = replica_.shape.generation;
  load_descriptor_from_tablet();
  if (replica_.shape.generation != generation) {
    reshape_at_ = 0;
    replica_.due_keys.clear();
    if (leadership_) leadership_->give_up_pending();
  }
  apply_later();
}

void LogApplier::set_change_log(std::shared_ptr<ChangeLog> log) {
  change_log_ = std::move(log);
  const LogIndex applied = replica_.tablet.applied().index;
  if (change_log_) change_log_->forget_up_to(parts_applied_ != 0 ? applied.next() : applied);
}

bool LogApplier::shape_flushed() const { return replica_.tablet.flushed().index >= shape_index_; }

void LogApplier::prepare_merge() {
  if (merge_flushes_ == kPreparingFlushesMax || !shape_flushed() || changes_tablet()) return;
  if (replica_.tablet.stats().memtable_bytes <= kPreparedMemtableBytes) {
    merge_flushes_ = kPreparingFlushesMax;
    return;
  }
  ++merge_flushes_;
  shape_index_ = replica_.tablet.applied().index;
  replica_.tablet.flush();
}

// The flush that a split needs runs while its entry is being committed.
void LogApplier::flush_for_split() {
  const consensus::Entry* next = replica_.core().held_entry(replica_.tablet.applied().index.next());
  if (next == nullptr || next->type != consensus::EntryType::kShape || changes_tablet()) return;
  const auto shape = ShapeEntry::decode(next->payload.view());
  if (shape && shape->step == ShapeEntry::Step::kSplit) replica_.tablet.flush();
}

}  // namespace cairn::server
