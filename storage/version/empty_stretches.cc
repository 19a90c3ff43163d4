#include "storage/version/empty_stretches.h"

#include <algorithm>
#include <tuple>

#include "base/assert.h"
#include "storage/memtable/prefix_tombstones.h"

namespace cairn::storage {
namespace {
constexpr size_t kStretchOverhead = 128;
constexpr size_t kFoundMax = 256;  // Limits the stretches that one scan records.
// Every write searches the stretches. They are given up when that has cost more than finding them again would.
constexpr uint64_t kUnusedWritesMin = 1U << 16;
constexpr uint64_t kWritesPerRow = 4;

void assign_successor_key(std::string& end, std::string_view key) { end.assign(key).push_back('\0'); }
}  // namespace

std::optional<Stretch> EmptyStretches::find_at_or_next(std::string_view key, bool reverse) const {
  auto at = by_begin_.upper_bound(key);
  if (at != by_begin_.begin() && (reverse || key < std::prev(at)->second.end)) {
    --at;
  } else if (reverse || at == by_begin_.end()) {
    return std::nullopt;
  }
  return Stretch{at->first, at->second.end};
}

void EmptyStretches::copy_under(std::string_view prefix, EmptyStretches& to) const {
  auto at = by_begin_.lower_bound(prefix);
  if (at != by_begin_.begin() && prefix < std::prev(at)->second.end) --at;
  for (; at != by_begin_.end() && (at->first < prefix || at->first.starts_with(prefix)); ++at)
    to.add({at->first, at->second.end});
}

void EmptyStretches::add(Stretch stretch) {
  if (stretch.begin >= stretch.end) return;
  auto at = by_begin_.lower_bound(stretch.begin);
  if (at != by_begin_.begin() && stretch.begin <= std::prev(at)->second.end) --at;
  for (; at != by_begin_.end() && at->first <= stretch.end; at = erase(at)) {
    if (at->first < stretch.begin) stretch.begin = at->first;
    if (at->second.end > stretch.end) stretch.end = at->second.end;
  }
  CAIRN_ASSERT_MSG(at == by_begin_.begin() || std::prev(at)->second.end <= stretch.begin, "stretches are disjoint");
  rows_ += stretch.rows;
  unused_writes_ = 0;
  insert(std::move(stretch.begin), {std::move(stretch.end), ++uses_});
  if (bytes_ > kBytesMax) evict_least_recently_used();
}

void EmptyStretches::forget() {
  by_begin_.clear();
  bytes_ = rows_ = unused_writes_ = 0;
  ++epoch_;
}

void EmptyStretches::exclude_written_key(std::string_view key) {
  if (++unused_writes_ > kUnusedWritesMin + kWritesPerRow * rows_) return forget();
  auto at = by_begin_.upper_bound(key);
  if (at == by_begin_.begin() || key >= (--at)->second.end) return;
  std::string begin = at->first, behind;
  Entry upper = at->second;
  erase(at);
  assign_successor_key(behind, key);
  if (begin < key) insert(std::move(begin), {std::string(key), upper.used});
  if (behind < upper.end) insert(std::move(behind), std::move(upper));
  if (bytes_ > kBytesMax) evict_least_recently_used();
}

void EmptyStretches::insert(std::string begin, Entry entry) {
  bytes_ += begin.size() + entry.end.size() + kStretchOverhead;
  by_begin_.emplace(std::move(begin), std::move(entry));
}

EmptyStretches::Entries::iterator EmptyStretches::erase(Entries::iterator at) {
  bytes_ -= at->first.size() + at->second.end.size() + kStretchOverhead;
  return by_begin_.erase(at);
}

// Evicts the least recently used stretches. Among the pieces of one stretch, narrow ones go first.
void EmptyStretches::evict_least_recently_used() {
  std::vector<Entries::iterator> order;
  order.reserve(by_begin_.size());
  for (auto at = by_begin_.begin(); at != by_begin_.end(); ++at) order.push_back(at);
  std::ranges::stable_sort(order, {}, [](Entries::iterator at) {
    return std::tuple(at->second.used, ~common_prefix(at->first, at->second.end));
  });
  for (size_t i = 0; bytes_ > kBytesMax / 2; ++i) erase(order[i]);
  CAIRN_ASSERT_MSG(by_begin_.empty() == (bytes_ == 0), "the bytes are those of the stretches");
}

StretchFinder::StretchFinder(const EmptyStretches& known, Sees sees, uint64_t passed_max)
    : known_(known),
      asks_always_(sees == Sees::kOlderRows && !known.empty()),
      passed_max_(passed_max),
      rows_min_(std::clamp<uint64_t>(passed_max / 4, 1, kRowsMin)) {}

void StretchFinder::begin(bool reverse) {
  finish_current_empty_range();
  back_ = reverse;
  looked_ahead_ = false;
}

const Stretch* StretchFinder::track_key_and_find_skip(std::string_view key, bool deleted) {
  const Stretch* known = deleted || asks_always_ ? known_empty_range_at(key) : nullptr;
  if (deleted) ++passed_;
  // A scan without the newest memtable reports only keys that it has visited, because the caller must verify them
  // against newer writes.
  if (!deleted || (known != nullptr && asks_always_)) {
    finish_current_empty_range();
    return known;
  }
  extend_current_empty_range(key);
  if (known == nullptr) return nullptr;
  (back_ ? present_.begin : present_.end) = back_ ? known->begin : known->end;
  leapt_ = true;
  return known;
}

const Stretch* StretchFinder::known_empty_range_at(std::string_view key) {
  if (!std::exchange(looked_ahead_, true) || (ahead_ && (back_ ? key < ahead_->begin : key >= ahead_->end)))
    ahead_ = known_.find_at_or_next(key, back_);
  return ahead_ && key >= ahead_->begin && key < ahead_->end ? &*ahead_ : nullptr;
}

void StretchFinder::extend_current_empty_range(std::string_view key) {
  const bool first = present_.rows++ == 0;
  if (first || back_) present_.begin = key;
  if (first || !back_) assign_successor_key(present_.end, key);
}

void StretchFinder::finish_current_empty_range() {
  if ((leapt_ || present_.rows >= rows_min_) && found_.size() < kFoundMax) found_.push_back(present_);
  present_.rows = 0;
  leapt_ = false;
}

std::vector<Stretch> StretchFinder::take_found() {
  finish_current_empty_range();
  return std::exchange(found_, {});
}

}  // namespace cairn::storage
