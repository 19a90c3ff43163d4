#include "server/replica/evaluation/overlay.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <utility>

#include "base/checksum.h"

namespace cairn::server {
namespace {
constexpr size_t kFirstBuckets = 16;
constexpr size_t kIdleBucketsMax = 2048;
// More rows are sorted as they come, so that the first scan does not stop the loop.
constexpr size_t kUnsortedRowsMax = 8192;
}  // namespace

Overlay::Write*& Overlay::link_of(std::string_view key, uint32_t hash) {
  Write** link = &buckets_[hash & (buckets_.size() - 1)];
  while (*link != nullptr && ((*link)->hash != hash || (*link)->key != key)) link = &(*link)->next_in_bucket;
  return *link;
}

const Overlay::Row* Overlay::search(std::string_view key) { return link_of(key, hash32(key)); }

const Overlay::SortedRows& Overlay::sorted() {
  if (sorted_) return *sorted_;
  SortedRows& rows = sorted_.emplace();
  for (Write& write : writes_) {
    if (write.newest) write.sorted = rows.insert({&write}).first;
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
  Write& write = writes_.emplace_back();
  write.hash = hash32(key);
  write.bytes = std::make_unique_for_overwrite<char[]>(key.size() + value.size());
  char* const value_bytes = std::ranges::copy(key, write.bytes.get()).out;
  std::ranges::copy(value, value_bytes);
  write.key = {write.bytes.get(), key.size()};
  write.value = {value_bytes, value.size()};
  write.written = position;
  write.deleted = deleted;
  write.overwritten = make_newest(write);
  ++undoable_;
  if (rows_ > kUnsortedRowsMax) (void)sorted();
}

Overlay::Write* Overlay::make_newest(Write& write) {
  Write* const before = std::exchange(link_of(write.key, write.hash), &write);
  write.newest = true;
  if (before != nullptr) {
    write.next_in_bucket = before->next_in_bucket;
    before->newest = false;
  } else {
    ++rows_;
  }
  if (sorted_) {
    write.sorted = before != nullptr ? before->sorted : sorted_->insert({&write}).first;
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
  buckets_.assign(std::max(kFirstBuckets, 2 * buckets_.size()), nullptr);
  for (Write& write : writes_) {
    if (write.newest) write.next_in_bucket = std::exchange(buckets_[write.hash & (buckets_.size() - 1)], &write);
  }
}

// The later write stays where it is: a deleted prefix may lie between the two.
void Overlay::strike_overwritten(uint64_t batch, std::string& payload) const {
  if (writes_.size() == rows_) return;
  const auto encoded = [](std::string_view bytes) { return (std::bit_width(bytes.size() | 1) + 6) / 7 + bytes.size(); };
  size_t read = 0, kept = 0;
  auto write = std::ranges::partition_point(writes_, [&](const Write& w) { return w.written.batch < batch; });
  for (; write != writes_.end(); ++write) {
    if (write->newest) continue;
    const size_t start = write->written.end - 1 - encoded(write->key) - (write->deleted ? 0 : encoded(write->value));
    std::memmove(&payload[kept], &payload[read], start - read);
    kept += start - std::exchange(read, write->written.end);
  }
  payload.erase(kept, read - kept);
}

void Overlay::rollback() {
  for (; undoable_ > 0; --undoable_, writes_.pop_back()) {
    if (Write* const before = writes_.back().overwritten) {
      (void)make_newest(*before);
    } else {
      remove(writes_.back());
    }
  }
}

void Overlay::applied(BatchPosition position) {
  begin();
  if (!writes_.empty() && writes_.back().written <= position) sorted_.reset();
  for (; !writes_.empty() && writes_.front().written <= position; writes_.pop_front()) {
    if (writes_.front().newest) remove(writes_.front());
  }
  if (writes_.empty() && buckets_.size() > kIdleBucketsMax) release_indexes();
  if (cleared_ <= position) cleared_ = {};
}

void Overlay::clear_all(BatchPosition position) {
  drop();
  cleared_ = position;
}

void Overlay::drop() {
  begin();
  release_indexes();
  writes_.clear();
  cleared_ = {};
}

void Overlay::release_indexes() {
  sorted_.reset();
  buckets_ = std::vector<Write*>();
  rows_ = 0;
}

}  // namespace cairn::server
