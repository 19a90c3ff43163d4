#include "storage/census/due_pass.h"

#include <algorithm>
#include <bit>
#include <utility>

namespace cairn::storage {
namespace {
constexpr uint64_t kPassShare = 16;  // A scan is worthwhile once one in this many rows has expired.
constexpr int kTimeBits = 6;         // Distances in time keep this many significant bits.
}  // namespace

void DuePass::begin_partial_scan(size_t index_bytes, uint64_t taken_ms, uint64_t now_ms) {
  is_paused_ = false;
  taken_ms_ = taken_ms;
  now_ms_ = now_ms;
  overdue_bytes_max_ = std::max<size_t>(index_bytes / 2, limits_.leg_bytes_min);
  later_ = DueRows(index_bytes);
}

bool DuePass::add_row_unless_full(std::string_view key, uint64_t expiry_ms) {
  if (overdue_.bytes() >= overdue_bytes_max_) {
    next_key_ = key;
    is_paused_ = true;
    return false;
  }
  if (key < next_key_) return true;  // A scan that also counts rows restarts at the first key.
  ++rows_;
  if (expiry_ms == 0 || expiry_ms < from_ms_) return true;
  if (expiry_ms < taken_ms_ - std::min(taken_ms_, DueRows::kPreciseMs)) {
    // Giving all expired rows one time puts them in one bucket, which saves memory.
    overdue_.add_if_within_horizon(key, from_ms_, now_ms_);
    return true;
  }
  later_.add_if_within_horizon(key, expiry_ms, now_ms_);
  const uint64_t distance = expiry_ms - std::min(expiry_ms, began_ms_);
  const int dropped_bits = std::max(static_cast<int>(std::bit_width(distance)) - kTimeBits, 0);
  ++expiring_[began_ms_ + (distance >> dropped_bits << dropped_bits)];
  return true;
}

void DuePass::end_partial_scan(DueRows& index, uint64_t read_bytes) {
  read_bytes_ += read_bytes;
  index.merge_from(std::exchange(later_, DueRows(0)));
  index.merge_from(std::exchange(overdue_, DueRows(SIZE_MAX)));
  if (is_paused_) return;
  index.postpone_refill_scan(std::max(began_ms_, now_ms_), next_pass_ms(rows_ / kPassShare), rows_ / kPassShare);
}

// Returns when `rows_wanted` rows, or all expiring ones, will have expired, capped by the longest allowed delay.
uint64_t DuePass::next_pass_ms(uint64_t rows_wanted) const {
  if (read_bytes_ <= limits_.free_bytes) return 0;
  uint64_t ms = 0, rows = 0;
  for (auto next = expiring_.begin(); next != expiring_.end() && rows < rows_wanted; ++next) {
    ms = next->first;
    rows += next->second;
  }
  return std::min(ms, now_ms_ + (read_bytes_ - limits_.free_bytes) * 1000 / limits_.bytes_per_second);
}

}  // namespace cairn::storage
