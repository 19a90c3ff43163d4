// Committed entries on their way into the tablet. A small one is applied at once. A large one is applied in parts, a
// few thousand operations a turn: others have their turn in between, and the replies to later writes need not wait, for
// their effects are in the overlay.
#include <algorithm>
#include <utility>

#include "base/codec.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {

// The first operations of an entry that may be applied apart from the others; `count`: at most so many, then what there
// were. Everything behind a CLEAR belongs together with it.
std::string_view first_part(std::string_view operations, size_t& count) {
  storage::BatchReader reader(operations);
  storage::Op op;
  size_t found = 0;
  while (found < count && reader.next(op)) {
    if (op.kind == storage::OpKind::kClear) return operations;
    ++found;
  }
  count = found;
  return reader.ok() ? operations.substr(0, operations.size() - reader.rest().size()) : operations;
}
}  // namespace

void Replica::committed(const std::vector<consensus::Entry>& entries) {
  if (entries.empty()) return;
  const Instant began = host_.loop().now();
  for (const consensus::Entry& entry : entries) {
    const bool shape = entry.type == consensus::EntryType::kShape;
    if (unapplied_.empty() && !shape && !reshaping_ && entry.payload.size() <= options_.applied_whole_max) {
      size_t all = ~size_t{0};
      (void)apply_part(entry, all);
      continue;
    }
    if (leading_ && !pending_.empty() && pending_.front().index == entry.index) {
      unapplied_batches_.push_back(pending_.front());
      batch_committed();
    }
    unapplied_.push_back(entry);
  }
  host_.metrics().apply_duration.record_owned(host_.loop().now() - began);
  if (!unapplied_.empty()) apply_later();
}

void Replica::apply_later() {
  if (std::exchange(applying_later_, true)) return;
  host_.loop().run_later([this, alive = alive_] {
    if (!*alive) return;
    applying_later_ = false;
    apply_some();
  });
}

void Replica::apply_some() {
  if (changes_tablet()) return;  // it goes on afterwards
  size_t left = options_.operations_at_once;
  bool held = false;  // by a split
  while (!unapplied_.empty() && left > 0 && !held) {
    const consensus::Entry entry = unapplied_.front();
    const bool done = apply_part(entry, left);
    if (done) unapplied_.pop_front();
    held = !done && entry.type == consensus::EntryType::kShape;
  }
  if (!unapplied_.empty() && !held) apply_later();
  host_.touch(*this);
  if (log_.report_applied()) log_.carry_out();
}

// True: that was the last part of the entry. `operations_left` goes down.
bool Replica::apply_part(const consensus::Entry& entry, size_t& operations_left) {
  storage::AppliedPosition position = tablet_.applied();
  if (entry.index <= position.index) return true;  // replayed: the tablet had made it durable
  position.index = entry.index;
  position.term = entry.term;
  if (entry.type == consensus::EntryType::kShape) return apply_shape(entry, position);
  const auto data = entry.type == consensus::EntryType::kData ? DataEntry::decode(entry.payload.view()) : DataEntry();
  if (!data || entry.type > consensus::EntryType::kShape) {
    skipped_ = true;
    host_.replica_failed(*this, Error{ErrorCode::kCorruption, "an entry is malformed"});
    return true;
  }
  if (entry.type == consensus::EntryType::kData) {
    position.time_ms = data->time_ms != 0 ? data->time_ms : std::max(position.time_ms, entry.time_ms);
    if (!leading_ || entry.term != leading_term_) clock_.followed(position.time_ms, host_.loop().now());
  }
  position.version_counter = std::max(position.version_counter, data->version_counter);
  const std::string_view operations = data->operations.substr(part_place_);
  size_t count = operations_left;
  const bool whole = entry.payload.size() <= options_.applied_whole_max && part_place_ == 0;
  const std::string_view part = whole ? operations : first_part(operations, count);
  const bool last = part.size() == operations.size();
  if (const auto applied = tablet_.apply_part(position, part, parts_applied_, last); !applied) {
    parts_applied_ = part_place_ = 0;
    skipped_ = true;
    host_.replica_failed(*this, applied.error());
    return true;
  }
  if (part.size() >= options_.chunk_bytes || !open_chunks_.prefixes().empty()) open_chunks_.applied(part);
  if (range_.value == 0 && !part.empty()) host_.applied(*this, part);
  const bool waited = !unapplied_batches_.empty() && unapplied_batches_.front().index == entry.index;
  const bool own = leading_ && !pending_.empty() && pending_.front().index == entry.index;
  const uint64_t batch = waited ? unapplied_batches_.front().number : own ? pending_.front().number : 0;
  if (batch != 0) evaluator_.applied({batch, last ? SIZE_MAX : kBatchHeader + part_place_ + part.size()});
  if (!last) {
    operations_left -= std::min(operations_left, count);
    parts_applied_ += count;
    part_place_ += part.size();
    return false;
  }
  operations_left -= std::min(operations_left, whole ? part.size() / 64 + 1 : count);  // about
  parts_applied_ = part_place_ = 0;
  receipts_.applied(entry.index, position.time_ms, data->receipts);
  host_.metrics().entries_applied.add_owned();
  if (waited) {
    unapplied_batches_.pop_front();
  } else if (own) {
    batch_committed();
  }
  if (batch != 0) batch_applied(batch);
  return true;
}

void Replica::batch_committed() {
  const PendingBatch batch = pending_.front();
  pending_.pop_front();
  done_batch_ = batch.number;
  gate_.confirm_round(batch.round);
  release_notices();
  const Instant now = host_.loop().now();
  host_.metrics().commit_duration.record_owned(now - batch.proposed_at);
  pending_bytes_ -= batch.bytes;
  gate_.committed(now);
}

void Replica::batch_applied(uint64_t batch) {
  applied_batch_ = batch;
  gate_.applied(batch);
  while (!after_batch_.empty() && after_batch_.begin()->first <= applied_batch_) {
    Task task = std::move(after_batch_.begin()->second);
    after_batch_.erase(after_batch_.begin());
    task();
  }
}

}  // namespace cairn::server
