#include "server/replica/commit/change_log.h"

#include <algorithm>

#include "base/assert.h"
#include "base/plant.h"
#include "server/commands/databases.h"

namespace cairn::server {

void ChangeLogMemory::add(std::weak_ptr<ChangeLog> log, LogIndex index, uint64_t bytes) {
  constexpr uint64_t kOverheadBytes = 128;
  shares_.push_back({std::move(log), index, bytes + kOverheadBytes});
  bytes_ += shares_.back().bytes;
  for (; bytes_ > bytes_max_ && shares_.size() > 1; shares_.pop_front()) {
    const Share& oldest = shares_.front();
    bytes_ -= oldest.bytes;
    if (const std::shared_ptr<ChangeLog> owner = oldest.log.lock()) owner->forget_up_to(oldest.index);
  }
  budget_.reserve(reservation_, MemoryConsumer::kBackups, bytes_);
}

void ChangeLog::record(LogIndex index, std::string_view operations) {
  if (index <= complete_after_) return;
  storage::WriteBatch changes;
  storage::BatchReader reader(operations);
  for (storage::Op op{}; reader.next(op);) {
    // A flush deletes keys without naming them.
    if (op.kind == storage::OpKind::kClear) return forget_up_to(index);
    if (op.kind == storage::OpKind::kDelete && CAIRN_PLANTED("key-move-misses-deletion")) continue;
    if (filter_.matches(op.key) || op.key == kDatabasesRow) changes.add(op);
  }
  if (changes.empty()) return;
  if (entries_.empty() || entries_.back().index != index) entries_.push_back({index, {}});
  entries_.back().operations += changes.bytes();
  memory_->add(weak_from_this(), index, changes.bytes().size());
}

void ChangeLog::forget_up_to(LogIndex index) {
  complete_after_ = std::max(complete_after_, index);
  while (!entries_.empty() && entries_.front().index <= index) entries_.pop_front();
}

bool ChangeLog::is_complete_after(LogIndex index) const {
  return complete_after_ <= index || CAIRN_PLANTED("key-move-trusts-incomplete-log");
}

void ChangeLog::read(ChangePosition from, LogIndex last, uint64_t bytes_max, KeyMoveReply& reply) const {
  CAIRN_ASSERT(is_complete_after(from.index));
  ChangePosition& position = reply.position;
  position.index = from.index;
  position.offset = from.offset;
  for (auto entry = std::ranges::upper_bound(entries_, from.index, {}, &Entry::index);
       entry != entries_.end() && entry->index <= last; ++entry) {
    const std::string_view all = entry->operations, rest = all.substr(std::min<size_t>(position.offset, all.size()));
    storage::BatchReader reader(rest);
    for (storage::Op op{}; reply.operations.size() + rest.size() - reader.rest().size() < bytes_max;) {
      if (!reader.next(op)) break;
    }
    const size_t taken = rest.size() - reader.rest().size();
    reply.operations += rest.substr(0, taken);
    position.offset += taken;
    if (taken < rest.size()) return;
    position.index = entry->index;
    position.offset = 0;
  }
  position.index = std::max(position.index, last);
  reply.is_at_end = true;
}

}  // namespace cairn::server
