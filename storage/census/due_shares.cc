#include "storage/census/due_shares.h"

#include <algorithm>
#include <cstdint>
#include <vector>

namespace cairn::storage {

void DueShares::charge_growth_and_trim_indexes(const DueRows& index, size_t bytes_before) {
  constexpr size_t kMeasuredShare = 16;
  if (index.bytes() <= bytes_before) return;
  room_ -= std::min(room_, index.bytes() - bytes_before);
  if (room_ > 0) return;
  const size_t size = fair_size_limit(nullptr);
  for (DueRows* one : indexes_) one->evict_latest_until_within(size);
  room_ = std::max(bytes_max_ - std::min(bytes_max_, total_index_bytes()), bytes_max_ / kMeasuredShare);
}

size_t DueShares::max_bytes_for_index(const DueRows& index) const { return fair_size_limit(&index); }

size_t DueShares::total_index_bytes() const {
  size_t sum = 0;
  for (const DueRows* index : indexes_) sum += index->bytes();
  return sum;
}

// Returns the largest size at which all indexes fit, if the larger ones are cut to it. `unbounded_index` may be null.
size_t DueShares::fair_size_limit(const DueRows* unbounded_index) const {
  std::vector<size_t> sizes;
  for (const DueRows* index : indexes_) {
    if (index == unbounded_index || !index->empty())
      sizes.push_back(index == unbounded_index ? SIZE_MAX : index->bytes());
  }
  std::ranges::sort(sizes);
  size_t left = bytes_max_;
  for (size_t i = 0; i < sizes.size(); left -= sizes[i++]) {
    if (const size_t even = left / (sizes.size() - i); sizes[i] > even) return even;
  }
  return bytes_max_;
}

}  // namespace cairn::storage
