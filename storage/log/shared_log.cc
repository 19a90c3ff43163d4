#include "storage/log/shared_log.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/plant.h"
#include "storage/log/shared_log_impl.h"

namespace cairn::storage {
namespace {
constexpr size_t kSpareBuffersMax = 2;

Record record_of(RangeId group, const LogEntry& entry, EntryOrder order) {
  return {.kind = order == EntryOrder::kSlots ? RecordKind::kPutSlot : RecordKind::kAppend,
          .group = group,
          .index = entry.index,
          .ballot = entry.ballot,
          .type = entry.type,
          .time_ms = entry.time_ms,
          .bytes = entry.payload.view()};
}
}  // namespace

Result<std::unique_ptr<SharedLog>> SharedLog::open(Environment env, std::string dir, SharedLogOptions options,
                                                   LogRecovery* recovery) {
  auto log = std::make_unique<SharedLogImpl>(std::move(env), std::move(dir), options);
  CAIRN_TRY_VOID(log->start(*recovery));
  return std::unique_ptr<SharedLog>(std::move(log));
}

SharedLogImpl::SharedLogImpl(Environment env, std::string dir, SharedLogOptions options)
    : env_(std::move(env)), dir_(std::move(dir)), options_(options) {
  options_.first_segment_bytes = std::max(align_up(options_.first_segment_bytes), 4 * kLogAlign);
  options_.segment_bytes = std::max(align_up(options_.segment_bytes), 4 * kLogAlign);
  options_.batch_bytes_max = std::clamp<uint64_t>(options_.batch_bytes_max, kLogAlign, uint64_t{1} << 30);
}

SharedLogImpl::~SharedLogImpl() {
  if (failed_ || in_flight_ || !unvouched_ || write_at_ + kLogAlign > segments_.back().file_bytes) return;
  // The prepared segment stays empty, so its loss would be none.
  if (prepared_) (void)save_inventory(*env_.fs, env_.inventory, {durable_batch_, current(), 0});
  BatchBuffer mark;
  const size_t padded = finish_batch(mark, next_batch_);
  (void)file_->write_durable(write_at_, {mark.data(), padded});  // a courtesy; its loss costs nothing
}

void SharedLogImpl::append(RangeId group, const LogEntry& entry) {
  add(record_of(group, entry, EntryOrder::kAppended));
}
void SharedLogImpl::put_slot(RangeId group, const LogEntry& entry) { add(record_of(group, entry, EntryOrder::kSlots)); }
void SharedLogImpl::truncate_from(RangeId group, LogIndex index) {
  add({.kind = RecordKind::kTruncateFrom, .group = group, .index = index});
}
void SharedLogImpl::hard_state(RangeId group, const HardStateRecord& state) {
  add({.kind = RecordKind::kHardState, .group = group, .hard_state = state});
}
void SharedLogImpl::suspect(RangeId group) {
  add({.kind = RecordKind::kSuspect, .group = group});
  suspect_end_ = end_;
  declare_suspects();
}
void SharedLogImpl::compact_to(RangeId group, const LogStart& start) {
  add({.kind = RecordKind::kCompactTo,
       .group = group,
       .index = start.index,
       .ballot = start.ballot,
       .bytes = start.configuration});
  collect();
}
void SharedLogImpl::snapshot_mark(RangeId group, const SnapshotMarkRecord& mark) {
  add({.kind = RecordKind::kSnapshotMark,
       .group = group,
       .index = mark.start.index,
       .ballot = mark.start.ballot,
       .bytes = mark.start.configuration,
       .snapshot_id = mark.snapshot_id});
  collect();
}
void SharedLogImpl::create_group(RangeId group, ReplicaId replica, std::string_view descriptor) {
  add({.kind = RecordKind::kGroupCreate, .group = group, .bytes = descriptor, .replica = replica});
}
void SharedLogImpl::tombstone_group(RangeId group, ReplicaId replica) {
  add({.kind = RecordKind::kGroupTombstone, .group = group, .replica = replica});
  collect();
}

// The first record drops the later entries at recovery, so all of them share one batch. Tails are written again only
// while they are less than half of the log together. Otherwise they would chase each other for ever.
bool SharedLogImpl::rewrite_tail(RangeId group, std::span<const LogEntry> tail, EntryOrder order) {
  CAIRN_ASSERT(!tail.empty() && std::ranges::is_sorted(tail, {}, &LogEntry::index));
  uint64_t bytes = 0;
  for (const LogEntry& entry : tail) bytes += record_bytes_max(entry.payload.size());
  groups_.note_stuck(group, bytes);
  if (failed_ || live_bytes() < 2 * (groups_.stuck_bytes() + options_.segment_bytes)) return false;
  if (!make_room_for_rewrite(bytes)) return false;
  groups_.unpin_from(group, tail.front().index);
  begin_records(bytes);
  for (const LogEntry& entry : tail) add_to_batch(record_of(group, entry, order));
  newest_rewrite_.end = end_;
  collect();
  return true;
}

void SharedLogImpl::add(const Record& record) {
  begin_records(record_bytes_max(record.bytes.size()));
  add_to_batch(record);
}

void SharedLogImpl::begin_records(uint64_t bytes) {
  if (filling_ && !filling_->empty() && !flush_.is_held && filling_->size() + bytes > options_.batch_bytes_max) seal();
  if (!filling_) {
    if (spare_buffers_.empty()) {
      filling_ = std::make_unique<BatchBuffer>();
    } else {
      filling_ = std::move(spare_buffers_.back());
      spare_buffers_.pop_back();
    }
  }
}

void SharedLogImpl::add_to_batch(const Record& record) {
  filling_->commit(encode_record(filling_->reserve(record_bytes_max(record.bytes.size())), record));
  ++filling_->records;
  end_ = end_.next();
  filling_->end = end_;
  groups_.note(record, current());
}

void SharedLogImpl::seal() { sealed_.push_back(std::move(filling_)); }

void SharedLogImpl::flush() {
  flush_.is_requested = true;
  pump();
}

// While the disk is slow, the records of many turns would otherwise pile up in one write without a limit.
void SharedLogImpl::begin_atomic_records() {
  if (!std::exchange(flush_.is_held, true) && filling_ && filling_->size() > options_.batch_bytes_max / 2) seal();
}

void SharedLogImpl::end_atomic_records() {
  flush_.is_held = false;
  flush();
}

// Callbacks may call append() and flush(); an inline writer answers inside write(). Hence a loop, not
// recursion.
void SharedLogImpl::pump() {
  if (pumping_) return;
  pumping_ = true;
  const std::weak_ptr<SharedLogImpl*> alive = self_;
  while (!failed_ && !in_flight_) {
    if (flush_.is_requested && !flush_.is_held) {
      if (filling_ && !filling_->empty()) seal();
      flush_.is_requested = false;
    }
    if (sealed_.empty()) break;
    const size_t length = sealed_.front()->size();
    if (!room_for(align_up(env_.may_stamp ? stamped_length(length) : length))) break;
    write_front();
    if (alive.expired()) return;  // a callback destroyed the log
  }
  pumping_ = false;
  work_ahead();
}

size_t SharedLogImpl::finish_batch(BatchBuffer& batch, uint64_t number) {
  const bool stamped = segments_.back().stamped;
  const size_t padded = stamped ? batch.pad_and_stamp(current()) : batch.pad();
  encode_batch_header(batch.data(), {.length = static_cast<uint32_t>(batch.size()),
                                     .records = batch.records,
                                     .flags = stamped ? kBatchIsStamped : uint16_t{0},
                                     .segment_low = static_cast<uint32_t>(current()),
                                     .oldest_low = static_cast<uint32_t>(segments_.front().sequence),
                                     .sequence = number,
                                     .synced_up_to = durable_batch_});
  return padded;
}

void SharedLogImpl::write_front() {
  in_flight_ = std::move(sealed_.front());
  sealed_.pop_front();
  const uint64_t batch = next_batch_++;
  const size_t padded = finish_batch(*in_flight_, batch);
  write_at_ += padded;
  segments_.back().data_bytes += padded;
  if (CAIRN_PLANTED("log-ack-before-sync")) {
    durable_ = in_flight_->end;
    if (env_.on_durable) env_.on_durable(durable_);
  }
  write_batch(batch, padded);
}

void SharedLogImpl::write_batch(uint64_t batch, size_t bytes) {
  // The closure keeps file and buffer alive, whatever becomes of the log.
  const Instant begun = env_.clock->now();
  auto done = [weak = std::weak_ptr(self_), file = file_, buffer = in_flight_, batch, end = in_flight_->end, bytes,
               begun](Result<void> result) {
    if (const auto self = weak.lock()) (*self)->written(batch, end, bytes, begun, std::move(result));
  };
  env_.writer->write(*file_, write_at_ - bytes, {in_flight_->data(), bytes}, std::move(done));
}

void SharedLogImpl::written(uint64_t batch, LogPosition end, size_t bytes, uint64_t begun, Result<void> result) {
  if (!result && result.error().code == ErrorCode::kNoSpace && env_.make_room && env_.make_room()) {
    return write_batch(batch, bytes);
  }
  if (!result) return fail(with_context(std::move(result).error(), "log " + dir_));
  metrics_.syncs.add_owned();
  metrics_.bytes_written.add_owned(bytes);
  metrics_.sync_duration.record_owned(env_.clock->now() - begun);
  const auto buffer = std::move(in_flight_);
  if (spare_buffers_.size() < kSpareBuffersMax && buffer->capacity() <= align_up(2 * options_.batch_bytes_max)) {
    // The closure that called us still refers to the buffer, so its memory moves into a fresh owner.
    spare_buffers_.push_back(std::make_unique<BatchBuffer>(std::move(*buffer)));
  }
  durable_ = end;
  durable_batch_ = batch;
  unvouched_ = true;
  collect();
  const std::weak_ptr<SharedLogImpl*> alive = self_;
  if (env_.on_durable) env_.on_durable(durable_);
  if (!alive.expired()) pump();
}

void SharedLogImpl::fail(const Error& error) {
  if (failed_) return;
  failed_ = true;
  in_flight_.reset();
  if (env_.on_fatal) env_.on_fatal(error);
}

}  // namespace cairn::storage
