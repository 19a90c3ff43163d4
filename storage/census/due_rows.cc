#include "storage/census/due_rows.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/assert.h"
#include "base/codec.h"

namespace cairn::storage {
namespace {
constexpr size_t kSlotBytes = 112;    // The approximate memory of an empty time bucket.
constexpr uint64_t kWidthShare = 64;  // A bucket spans at most 1/N of its distance from now.
constexpr uint64_t kWiden = 8;
constexpr size_t kRowHeader = 12;
constexpr size_t kPieceBytes = 32u << 10;
constexpr size_t kForgottenAtOnce = 1000;

struct DueRow {
  uint64_t expiry_ms;
  std::string_view key;
  size_t bytes() const { return kRowHeader + key.size(); }
};
DueRow decode_due_row_at(const std::string& rows, size_t at) {
  const char* row = rows.data() + at;
  return {get_fixed<uint64_t>(row), {row + kRowHeader, get_fixed<uint32_t>(row + 8)}};
}
}  // namespace

// Returns when to process the bucket for `expiry_ms`: a narrow bucket at its end, and a wide one at its start.
uint64_t DueRows::bucket_processing_time_ms(uint64_t expiry_ms, uint64_t now_ms) {
  const uint64_t distance = expiry_ms - std::min(expiry_ms, now_ms);
  if (distance <= kWidthShare * kPreciseMs) return (expiry_ms / kPreciseMs + 1) * kPreciseMs;
  uint64_t width = kPreciseMs;
  while (distance / kWidthShare > width) width *= kWiden;
  return expiry_ms / width * width;
}

void DueRows::add_if_within_horizon(std::string_view key, uint64_t expiry_ms, uint64_t now_ms) {
  if (expiry_ms >= complete_until_ms_) {
    // An index that was never filled keeps new rows too, because its first fill may wait long for its turn.
    if (expiry_ms >= fill_at_ms_ && complete_until_ms_ != 0) return;
    if (expiry_ms < fill_at_ms_ && --rows_until_fill_ == 0) fill_at_ms_ = 0;
  }
  append_to_bucket(key, expiry_ms, now_ms);
  evict_latest_until_within(bytes_max_);
}

void DueRows::postpone_refill_scan(uint64_t now_ms, uint64_t ms, uint64_t rows) {
  deferred_at_ms_ = now_ms;
  fill_at_ms_ = ms > complete_until_ms_ && rows > 0 ? ms : 0;
  rows_until_fill_ = rows;
}

void DueRows::append_to_bucket(std::string_view key, uint64_t expiry_ms, uint64_t now_ms) {
  std::vector<std::string>& pieces = slots_[bucket_processing_time_ms(expiry_ms, now_ms)].pieces;
  const size_t before = pieces.empty() ? 0 : pieces.back().size();
  if (pieces.empty()) bytes_ += kSlotBytes;
  if (pieces.empty() || before >= kPieceBytes) pieces.emplace_back();
  std::string& rows = pieces.back();
  put_u64(rows, expiry_ms);
  put_u32(rows, static_cast<uint32_t>(key.size()));
  rows.append(key);
  bytes_ += kRowHeader + key.size();
}

void DueRows::erase_bucket(Slots::iterator slot) {
  for (const std::string& rows : slot->second.pieces) bytes_ -= rows.size();
  bytes_ -= kSlotBytes;
  slots_.erase(slot);
  CAIRN_ASSERT_MSG(slots_.empty() == (bytes_ == 0), "the bytes are those of the slots");
}

// Drops the latest buckets until an eighth of the limit is free. No row expires more than kPreciseMs before its
// bucket's time. A bucket that makes up most of the index is only truncated, because no refill could ever hold it
// whole.
void DueRows::evict_latest_until_within(size_t bytes) {
  if (bytes_ <= bytes) return;
  const size_t wanted = bytes - bytes / 8;
  while (!slots_.empty() && bytes_ > wanted) {
    const auto last = std::prev(slots_.end());
    complete_until_ms_ = std::min(complete_until_ms_, last->first - std::min(last->first, kPreciseMs));
    Slot& slot = last->second;
    size_t others = bytes_ - kSlotBytes;
    for (const std::string& rows : slot.pieces) others -= rows.size();
    if (others > bytes / 2) {
      erase_bucket(last);
      continue;
    }
    for (; bytes_ > wanted && slot.pieces.size() > slot.piece + 1; slot.pieces.pop_back())
      bytes_ -= slot.pieces.back().size();
    return;
  }
}

// A truncated bucket must be consumed before a refill, which would otherwise find the same rows again.
bool DueRows::needs_refill_scan(uint64_t by_ms) const {
  return by_ms >= complete_until_ms_ && !slots_.contains(complete_until_ms_ + kPreciseMs);
}

bool DueRows::drain_due_buckets(uint64_t now_ms, size_t rows_max, std::vector<std::string>* due) {
  while (!slots_.empty() && slots_.begin()->first <= now_ms) {
    const auto first = slots_.begin();
    Slot& slot = first->second;
    for (; slot.piece < slot.pieces.size(); ++slot.piece, slot.at = 0) {
      const std::string& rows = slot.pieces[slot.piece];
      while (slot.at < rows.size()) {
        if (rows_max-- == 0) return true;
        const DueRow row = decode_due_row_at(rows, slot.at);
        if (row.expiry_ms > now_ms) {
          append_to_bucket(row.key, row.expiry_ms, now_ms);
        } else if (due != nullptr) {
          due->emplace_back(row.key);
        }
        slot.at += row.bytes();
      }
    }
    erase_bucket(first);
  }
  return false;
}

bool DueRows::take_expired_keys(uint64_t now_ms, size_t rows_max, std::vector<std::string>& keys) {
  return drain_due_buckets(now_ms, rows_max, &keys);
}

void DueRows::drop_entries_expired_before(uint64_t ms) {
  (void)drain_due_buckets(ms - std::min<uint64_t>(ms, 1), kForgottenAtOnce, nullptr);
}

uint64_t DueRows::earliest_unprocessed_expiry_ms() const {
  if (slots_.empty()) return complete_until_ms_;
  const uint64_t first = slots_.begin()->first;
  return std::min(complete_until_ms_, first - std::min(first, kPreciseMs));
}

void DueRows::clear() {
  slots_.clear();
  bytes_ = 0;
  complete_until_ms_ = kForEver;
  fill_at_ms_ = 0;
}

// Buckets are moved whole, since a row may be in any bucket that is processed early enough.
void DueRows::merge_from(DueRows&& other) {
  complete_until_ms_ = std::min(complete_until_ms_, other.complete_until_ms_);
  for (auto& [at, slot] : std::exchange(other.slots_, {})) {
    Slot& own = slots_[at];
    if (own.pieces.empty()) bytes_ += kSlotBytes;
    for (std::string& rows : slot.pieces) {
      bytes_ += rows.size();
      own.pieces.push_back(std::move(rows));
    }
  }
  other.bytes_ = 0;
  evict_latest_until_within(bytes_max_);
}

}  // namespace cairn::storage
