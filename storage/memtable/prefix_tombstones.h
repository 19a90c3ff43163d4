// Deleted prefixes with the sequence of their deletion.
#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "storage/rows/key_head.h"

namespace cairn::storage {

struct PrefixTombstone {
  std::string prefix;
  uint64_t sequence = 0;
  uint64_t time_ms = 0;
  friend bool operator==(const PrefixTombstone&, const PrefixTombstone&) = default;
};

// Sorted. Adding a prefix swallows the older ones below it, so the longest match of a key is also the newest.
class PrefixTombstones {
 public:
  static constexpr size_t kEntryBytes = 96;  // The memory that a prefix takes beside its own bytes.

  void add(std::string_view prefix, uint64_t sequence, uint64_t time_ms) {
    auto it = map_.lower_bound(prefix);
    while (it != map_.end() && it->first.starts_with(prefix) && it->second.first <= sequence) it = map_.erase(it);
    auto& entry = map_[std::string(prefix)];
    if (sequence >= entry.first) entry = {sequence, time_ms};
    if (map_.size() == 1 || highest_.starts_with(prefix) || prefix.substr(0, highest_.size()) > highest_)
      highest_ = prefix;
  }
  bool empty() const { return map_.empty(); }
  size_t size() const { return map_.size(); }
  size_t memory_bytes() const {  // It visits all prefixes.
    size_t bytes = 0;
    for (const auto& [prefix, at] : map_) bytes += prefix.size() + kEntryBytes;
    return bytes;
  }

  // False: the key lies below or above all that they cover.
  [[gnu::always_inline]] bool may_cover(std::string_view key) const {
    return !map_.empty() && compare_keys(key, map_.begin()->first) >= 0 &&
           compare_keys({key.data(), std::min(key.size(), highest_.size())}, highest_) <= 0;
  }
  // Highest sequence at which a prefix of `key` was deleted; 0 = none.
  uint64_t covering(std::string_view key) const {
    if (!may_cover(key)) return 0;
    uint64_t found = 0;
    visit_covering(key, [&](std::string_view /*prefix*/, uint64_t sequence) { found = std::max(found, sequence); });
    return found;
  }
  // Of the prefixes that cover keys in [begin, end), returns the first one and the one whose keys reach furthest. An
  // empty `end` is open.
  std::optional<std::pair<std::string_view, std::string_view>> extremes(std::string_view begin,
                                                                        std::string_view end) const {
    const auto above = end.empty() ? map_.end() : map_.lower_bound(end);
    if (above == map_.begin()) return std::nullopt;
    const std::string_view last = std::prev(above)->first, furthest = shortest_covering(last).value_or(last);
    if (begin.starts_with(furthest)) return std::pair(furthest, furthest);
    if (furthest < begin) return std::nullopt;
    return std::pair(shortest_covering(begin).value_or(map_.lower_bound(begin)->first), furthest);
  }
  std::vector<PrefixTombstone> list() const {
    std::vector<PrefixTombstone> all;
    for (const auto& [prefix, at] : map_) all.push_back({prefix, at.first, at.second});
    return all;
  }
  // Returns the deleted prefixes that begin with `prefix`.
  PrefixTombstones under(std::string_view prefix) const {
    PrefixTombstones found;
    for (auto it = map_.lower_bound(prefix); it != map_.end() && it->first.starts_with(prefix); ++it)
      found.add(it->first, it->second.first, it->second.second);
    return found;
  }
  // Is there a deleted prefix that may cover keys starting with `prefix`?
  bool touches(std::string_view prefix) const {
    if (covering(prefix) != 0) return true;
    const auto it = map_.lower_bound(prefix);
    return it != map_.end() && it->first.starts_with(prefix);
  }

 private:
  // Visits the deleted prefixes of a key, the longest first.
  template <class Visit>
  void visit_covering(std::string_view key, Visit visit) const {
    for (auto it = map_.upper_bound(key); it != map_.begin(); it = map_.upper_bound(key)) {
      const auto& [prefix, at] = *--it;
      if (key.starts_with(prefix)) {
        visit(prefix, at.first);
        if (prefix.empty()) break;
        key = key.substr(0, prefix.size() - 1);
      } else {
        key = key.substr(0, common_prefix(key, prefix));
      }
    }
  }
  std::optional<std::string_view> shortest_covering(std::string_view key) const {
    std::optional<std::string_view> shortest;
    visit_covering(key, [&](std::string_view prefix, uint64_t /*sequence*/) { shortest = prefix; });
    return shortest;
  }

  std::map<std::string, std::pair<uint64_t, uint64_t>, std::less<>> map_;
  std::string highest_;  // the prefix whose keys reach furthest
};

}  // namespace cairn::storage
