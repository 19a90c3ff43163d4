#include "server/replica/evaluation/key_use_table.h"

#include <algorithm>
#include <bit>
#include <utility>

namespace cairn::server {
namespace {
// The lowest bits of a hash choose the bucket. The tag has the 23 bits that follow the lowest 10, so an entry and its
// place tell its bucket in a table of any other size.
constexpr unsigned kUntaggedBits = 10;
constexpr size_t kUseBucketsMin = size_t{1} << kUntaggedBits;
constexpr uint32_t kTagTaken = 1U << 23U;
constexpr size_t kUseBucketsAtFirst = size_t{1} << 14U;
// The table is sized for two live keys per bucket. The other six entries absorb keys that were evicted.
constexpr uint64_t kKeysInUseBucket = 2;
constexpr uint64_t kStampMs = 10;
// These are the defaults of lfu-log-factor and lfu-decay-time in Redis.
constexpr uint64_t kLfuLogFactor = 10, kLfuDecayMs = 60'000;

uint32_t entry_tag_of_hash(uint64_t hash) {
  return static_cast<uint32_t>(hash >> kUntaggedBits) % kTagTaken | kTagTaken;
}
}  // namespace

void KeyUseTable::set_bytes_max(size_t bytes) {
  buckets_max_ = std::bit_floor(std::max(std::min(bytes, kBytesMax) / sizeof(Bucket), kUseBucketsMin));
  if (buckets_.size() > buckets_max_) resize(buckets_max_);
}

void KeyUseTable::reserve(uint64_t keys) {
  const size_t wanted =
      std::min(std::bit_ceil(std::max<size_t>(keys / kKeysInUseBucket, kUseBucketsAtFirst)), buckets_max_);
  if (wanted > buckets_.size()) resize(wanted);
}

void KeyUseTable::resize(size_t buckets) {
  const std::vector<Bucket> old = std::exchange(buckets_, std::vector<Bucket>(buckets));
  for (size_t at = 0; at < old.size(); ++at) {
    for (const Entry& entry : old[at].entries) {
      if (entry.tag() == 0) continue;
      Entry& place = find_or_replace_entry(uint64_t{entry.tag() % kTagTaken} << kUntaggedBits | at % kUseBucketsMin);
      if (place.tag() == 0 || now_ - place.used > now_ - entry.used) place = entry;
    }
  }
}

void KeyUseTable::set_time(Instant now) { now_ = static_cast<Stamp>(now / (kStampMs * kMillisecond)); }

uint64_t KeyUseTable::now_ms() const { return now_ * kStampMs; }

// Entries are never freed one by one, so no entry follows a free one.
KeyUseTable::Entry& KeyUseTable::find_or_replace_entry(uint64_t hash) {
  const uint32_t tag = entry_tag_of_hash(hash);
  auto& entries = buckets_[hash & (buckets_.size() - 1)].entries;
  for (Entry& entry : entries) {
    if (entry.tag() == tag || entry.tag() == 0) return entry;
  }
  return *std::ranges::max_element(entries, {}, [this](const Entry& entry) { return now_ - entry.used; });
}

KeyUse KeyUseTable::idle_time_and_frequency(const Entry& entry) const {
  const uint64_t idle_ms = uint64_t{now_ - entry.used} * kStampMs;
  const auto frequency = static_cast<uint8_t>(entry.tag_and_frequency);
  return {idle_ms, static_cast<uint8_t>(frequency - std::min<uint64_t>(frequency, idle_ms / kLfuDecayMs))};
}

void KeyUseTable::record_access(uint64_t hash) {
  Entry& entry = find_or_replace_entry(hash);
  uint32_t frequency = kFirstFrequency;
  if (entry.tag() == entry_tag_of_hash(hash)) {
    // The counter rises with a chance of one in `odds`. A key that was long idle is no worse than a new one.
    frequency = std::max<uint32_t>(idle_time_and_frequency(entry).frequency, kFirstFrequency - 1);
    const uint64_t odds = (frequency - std::min<uint32_t>(frequency, kFirstFrequency)) * kLfuLogFactor + 1;
    if (frequency < UINT8_MAX && (random_.next() >> 32U) * odds >> 32U == 0) ++frequency;
  }
  entry = {entry_tag_of_hash(hash) << 8U | frequency, now_};
}

void KeyUseTable::put(uint64_t hash, KeyUse use) {
  const auto idle = static_cast<Stamp>(std::min<uint64_t>(use.idle_ms / kStampMs, UINT32_MAX / 2));
  find_or_replace_entry(hash) = {entry_tag_of_hash(hash) << 8U | use.frequency, now_ - idle};
}

std::optional<KeyUse> KeyUseTable::find(uint64_t hash) const {
  const auto& entries = buckets_[hash & (buckets_.size() - 1)].entries;
  const auto* const found = std::ranges::find(entries, entry_tag_of_hash(hash), &Entry::tag);
  return found != entries.end() ? std::optional(idle_time_and_frequency(*found)) : std::nullopt;
}

}  // namespace cairn::server
