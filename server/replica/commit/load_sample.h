// How many commands a range has served, and where its load divides. Pure.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sharding/range_descriptor.h"

namespace cairn::server {

class LoadSample {
 public:
  // True: the command is a sample. In an ordered keyspace note_key() follows.
  bool count(uint16_t slot) {
    if (++commands_ % kEvery != 0) return false;
    slots_.at(commands_ / kEvery % kKept) = slot;
    return true;
  }
  void note_key(std::string_view key) {
    keys_.resize(kKept);
    keys_[commands_ / kEvery % kKept] = key.substr(0, kKeyBytes);
  }
  uint64_t commands() const { return commands_; }

  // A counted command has used several slots or has listed keys, so a split would make a transaction of it. `key` is
  // its first key, or empty. `too_large` says that it has exceeded the limits of a transaction.
  void count_crossing(std::string_view /*key*/, bool /*too_large*/) { ++crossing_; }

  // The slot from which on about half of the recent commands in [first, last] lie. 0: a split would not help, because
  // one slot has nearly all of them.
  uint32_t middle(uint32_t first, uint32_t last) const {
    if (commands_ < kEvery * kKept) return 0;
    std::vector<uint16_t> sorted;
    std::ranges::copy_if(slots_, std::back_inserter(sorted),
                         [&](uint16_t slot) { return slot >= first && slot <= last; });
    return halve(std::move(sorted));
  }
  // The same by keys. Empty: no.
  std::string middle_key(const sharding::RangeDescriptor& range) const {
    if (commands_ < kEvery * kKept) return {};
    std::vector<std::string> inside;
    std::ranges::copy_if(keys_, std::back_inserter(inside),
                         [&](const std::string& key) { return range.holds(0, key); });
    return halve(std::move(inside));
  }

 private:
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

  static constexpr uint64_t kEvery = 61;  // a prime, so that it does not fall in step with a pipeline
  static constexpr size_t kKept = 64, kSmallestShare = 5, kKeyBytes = 256;
  uint64_t commands_ = 0, crossing_ = 0;
  std::array<uint16_t, kKept> slots_{};
  std::vector<std::string> keys_;
};

}  // namespace cairn::server
