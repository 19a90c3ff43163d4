#include "storage/census/due_shares.h"

#include <algorithm>
#include <cstdint>
#include <vector>

namespace cairn::storage {

void DueShares::on_index_grown(const DueRows& index, size_t bytes_before) {
  constexpr size_t kMeasuredShare = 16;
  if (index.bytes() <= bytes_before) return;
  room_ -= std::min(room_, index.bytes() - bytes_before);
  if (room_ > 0) return;
  const size_t size = fair_size_limit(nullptr);
  for (DueRows* one : indexes_) one->keep_within(size);
  room_ = std::max(bytes_max_ - std::min(bytes_max_, bytes()), bytes_max_ / kMeasuredShare);
}

size_t DueShares::share_of(const DueRows& index) const { return fair_size_limit(&index); }

size_t DueShares::bytes() const {
  size_t sum = 0;
  for (const DueRows* index : indexes_) sum += index->bytes();
  return sum;
}

// Returns the largest size at which all indexes fit, if the larger ones are cut to it. `endless` may be null.
size_t DueShares::fair_size_limit(const DueRows* endless) const {
  std::vector<size_t> sizes;
  for (const DueRows* index : indexes_) {
    if (index == endless || !index->empty()) sizes.push_back(index == endless ? SIZE_MAX : index->bytes());
  }
  std::ranges::sort(sizes);
  size_t left = bytes_max_;
  for (size_t i = 0; i < sizes.size(); left -= sizes[i++]) {
    if (const size_t even = left / (sizes.size() - i); sizes[i] > even) return even;
  }
  return bytes_max_;
}

}  // namespace cairn::storage
