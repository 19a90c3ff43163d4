#include "server/replica/evaluation/overlay.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <utility>

#include "base/append.h"
#include "base/assert.h"

namespace cairn::server {
namespace {
constexpr size_t kFirstBuckets = 16;
constexpr size_t kIdleBucketsMax = 2048, kExpectedBucketsMax = 16384;
constexpr size_t kBucketsOfRow = 32;  // Clearing this many hash buckets costs about as much as looking up one row.
// Above this number, rows are sorted on insertion, so that the first scan does not stall the event loop.
constexpr size_t kUnsortedRowsMax = 8192;
}  // namespace

const Overlay::SortedRows& Overlay::sorted() {
  if (sorted_) return *sorted_;
  SortedRows& rows = sorted_.emplace();
  auto hint = rows.end();
  for (Write& write : writes_) {
    if (write.newest) hint = std::next(write.sorted = rows.insert(hint, SortedRow{&write}));
  }
  return rows;
}

bool Overlay::has_prefix(std::string_view prefix) {
  if (writes_.empty()) return false;
  const SortedRows& rows = sorted();
  const auto first = rows.lower_bound(prefix);
  return first != rows.end() && first->newest->key.starts_with(prefix);
}

void Overlay::write(BatchPosition position, std::string_view key, std::string_view value, bool deleted) {
  if (2 * rows_ >= buckets_.size()) grow();
  const uint32_t hash = hash32(key);
  char* const bytes = bytes_.push_back(key.size() + value.size() + 1);
  write_raw(write_raw(bytes, key), value);
  Write& write =
      writes_.emplace_back(Row{{bytes, key.size()}, {bytes + key.size(), value.size()}, position, deleted}, hash);
  write.overwritten = make_newest(write);
  ++undoable_;
  if (rows_ > kUnsortedRowsMax) (void)sorted();
}

// The rows of a new or copied collection come in ascending order, so the place behind the previous write is tried
// first.
Overlay::SortedRows::iterator Overlay::sort_in_last_write() {
  const auto last = std::prev(writes_.end());
  const auto hint = last == writes_.begin() ? sorted_->end() : std::next(std::prev(last)->sorted);
  return sorted_->insert(hint, SortedRow{&*last});
}

[[gnu::always_inline]] inline Overlay::Write* Overlay::make_newest(Write& write) {
  Write* const before = std::exchange(link_of(write.key, write.hash), &write);
  write.newest = true;
  if (before != nullptr) {
    write.next_in_bucket = before->next_in_bucket;
    before->newest = false;
  } else {
    ++rows_;
  }
  if (sorted_) {
    write.sorted = before != nullptr ? before->sorted : sort_in_last_write();
    write.sorted->newest = &write;
  }
  return before;
}

void Overlay::remove(const Write& write) {
  Write** link = &buckets_[write.hash & (buckets_.size() - 1)];
  while (*link != &write) link = &(*link)->next_in_bucket;
  *link = write.next_in_bucket;
  --rows_;
  if (sorted_) sorted_->erase(write.sorted);
}

void Overlay::grow() {
  buckets_.assign(std::max({kFirstBuckets, buckets_expected_, 2 * buckets_.size()}), nullptr);
  for (Write& write : writes_) {
    if (write.newest) write.next_in_bucket = std::exchange(buckets_[write.hash & (buckets_.size() - 1)], &write);
  }
}

// Removes writes from the payload that a later one overwrites. The later write keeps its position, because a prefix
// deletion may lie between the two.
void Overlay::strike_overwritten(uint64_t batch, std::string& payload) const {
  if (writes_.size() == rows_) return;
  size_t read = 0, kept = 0;
  auto write = std::ranges::partition_point(writes_, [&](const Write& w) { return w.written.batch < batch; });
  for (; write != writes_.end(); ++write) {
    if (write->newest) continue;
    const size_t start =
        write->written.end - 1 - written_bytes(write->key) - (write->deleted ? 0 : written_bytes(write->value));
    if (start > read) std::memmove(&payload[kept], &payload[read], start - read);
    kept += start - std::exchange(read, write->written.end);
  }
  payload.erase(kept, read - kept);
}

void Overlay::rollback() {
  CAIRN_ASSERT(undoable_ <= writes_.size());
  for (; undoable_ > 0; --undoable_, writes_.pop_back()) {
    if (Write* const before = writes_.back().overwritten) {
      (void)make_newest(*before);
    } else {
      remove(writes_.back());
    }
    bytes_.pop_back(writes_.back().bytes());
  }
}

void Overlay::applied(BatchPosition position) {
  begin();
  if (writes_.empty() || writes_.back().written <= position) forget_writes();
  for (; !writes_.empty() && writes_.front().written <= position; writes_.pop_front()) {
    if (writes_.front().newest) remove(writes_.front());
    bytes_.pop_front(writes_.front().bytes());
  }
  if (cleared_ <= position) cleared_ = {};
}

void Overlay::forget_writes() {
  buckets_expected_ = std::min(std::bit_ceil(2 * rows_), kExpectedBucketsMax);
  if (buckets_.size() > kIdleBucketsMax) {
    release_indexes();
  } else if (rows_ * kBucketsOfRow > buckets_.size()) {
    std::memset(static_cast<void*>(buckets_.data()), 0, buckets_.size() * sizeof(Write*));
  } else {
    for (const Write& write : writes_) buckets_[write.hash & (buckets_.size() - 1)] = nullptr;
  }
  sorted_.reset();
  rows_ = 0;
  writes_.clear();
  bytes_.clear();
}

void Overlay::clear_all(BatchPosition position) {
  drop();
  cleared_ = position;
}

void Overlay::drop() {
  begin();
  release_indexes();
  writes_.clear();
  bytes_.clear();
  cleared_ = {};
}

void Overlay::release_indexes() {
  sorted_.reset();
  buckets_ = std::vector<Write*>();
  rows_ = 0;
}

}  // namespace cairn::server
