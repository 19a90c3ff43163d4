// Samples the commands of a range for the planner: how many there are, how many of them cross slots, and where a split
// would halve the load. Pure.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/sampler.h"
#include "server/replica/commit/origin_counts.h"
#include "sharding/range_descriptor.h"

namespace cairn::server {

class LoadSample {
 public:
  // Counts a command. True: it is taken as a sample, and in an ordered keyspace the caller then calls note_key().
  bool count(uint16_t slot) {
    ++commands_;
    if (!sampler_.count()) return false;
    slots_.at(place_of_sample()) = slot;
    return true;
  }
  void note_key(std::string_view key) {
    keys_.resize(kKept);
    keys_[place_of_sample()] = key.substr(0, kKeyBytes);
  }
  void count_write() { ++writes_; }  // Notes that the command just counted is a write.
  OriginCounts& origins() { return origins_; }

  // The totals since the replica began.
  struct Counts {
    uint64_t commands = 0, writes = 0, crossing = 0, too_large = 0;
  };
  Counts counts() const { return {commands_ + transactions_, writes_, crossing_, too_large_}; }

  // A counted command has used several slots or has listed keys, so a split would make a transaction of it. `key` is
  // its first key, or empty. `too_large` says that it has exceeded the limits of a transaction.
  void count_crossing(std::string_view key, bool too_large) {
    ++crossing_;
    too_large_ += too_large ? 1 : 0;
    note_crossing_key(key);
  }
  // Counts transactions across ranges whose first keys lie in this range. `key` is the first key of one of them.
  void count_transactions(uint64_t count, std::string_view key) {
    transactions_ += count;
    crossing_ += count;
    note_crossing_key(key);
  }

  // Returns the longest key prefix that most of the recent commands across slots share, up to its last colon if it has
  // one.
  std::string crossing_prefix() const {
    std::vector<std::string_view> sorted(crossing_keys_.begin(), crossing_keys_.end());
    std::ranges::sort(sorted);
    std::string_view longest;
    for (size_t first = 0, last = sorted.size() / 2; last < sorted.size(); ++first, ++last) {
      const std::string_view shared(sorted[first].begin(), std::ranges::mismatch(sorted[first], sorted[last]).in1);
      if (shared.size() > longest.size()) longest = shared;
    }
    const size_t colon = longest.rfind(':');
    return std::string(colon == std::string_view::npos ? longest : longest.substr(0, colon + 1));
  }

  // Returns the slot at which a split would best halve the recent commands in [first, last]. 0: there are too few
  // samples, or one slot has nearly all of them.
  uint32_t middle(uint32_t first, uint32_t last) const {
    if (commands_ < kEvery * kKept) return 0;
    std::vector<uint16_t> sorted;
    std::ranges::copy_if(slots_, std::back_inserter(sorted),
                         [&](uint16_t slot) { return slot >= first && slot <= last; });
    return halve(std::move(sorted));
  }
  // Returns the key at which a split would best halve the recent commands of an ordered range. Empty: there is none.
  std::string middle_key(const sharding::RangeDescriptor& range) const {
    if (commands_ < kEvery * kKept) return {};
    std::vector<std::string> inside;
    std::ranges::copy_if(keys_, std::back_inserter(inside),
                         [&](const std::string& key) { return range.holds(0, key); });
    return halve(std::move(inside));
  }

  static constexpr size_t kPrefixBytes = 64;  // The longest result of crossing_prefix().

 private:
  size_t place_of_sample() const { return (commands_ - 1) / kEvery % kKept; }
  void note_crossing_key(std::string_view key) {
    if (key.empty()) return;
    if (crossing_keys_.size() < kCrossingKept) crossing_keys_.emplace_back();
    crossing_keys_[crossing_samples_++ % kCrossingKept] = key.substr(0, kPrefixBytes);
  }

  template <class Place>
  static Place halve(std::vector<Place> sorted) {
    std::ranges::sort(sorted);
    size_t best = 0, smaller_side = kKept / kSmallestShare;
    for (size_t below = 1; below < sorted.size(); ++below) {
      const size_t side = std::min(below, sorted.size() - below);
      if (sorted[below] == sorted[below - 1] || side <= smaller_side) continue;
      best = below;
      smaller_side = side;
    }
    return best == 0 ? Place() : sorted[best];
  }

  static constexpr uint32_t kEvery = 61;
  static constexpr size_t kKept = 64, kSmallestShare = 5, kKeyBytes = 256, kCrossingKept = 32;
  Sampler<kEvery> sampler_;
  uint64_t commands_ = 0;  // Transactions across ranges are not counted here.
  uint64_t transactions_ = 0, writes_ = 0, crossing_ = 0, too_large_ = 0, crossing_samples_ = 0;
  std::array<uint16_t, kKept> slots_{};
  std::vector<std::string> keys_, crossing_keys_;
  OriginCounts origins_;
};

}  // namespace cairn::server
