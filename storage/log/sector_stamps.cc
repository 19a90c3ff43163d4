#include "storage/log/sector_stamps.h"

#include <cstring>

#include "base/assert.h"
#include "base/codec.h"

namespace cairn::storage {
namespace {
constexpr size_t kStampAt = kSectorBytes - kStampBytes;

// The upper half checks the lower one, so that neither zeros nor a flipped bit look like the stamp of another segment.
uint32_t stamp_of(uint64_t segment) {
  const auto low = static_cast<uint32_t>(segment & 0xFFFFU);
  return low | (low * 0x9E37U + 0x5A5AU) << 16U;
}

// Calls `visit` with the offset of each stamp within `length` bytes, and with the offset of the bytes that it
// displaces.
template <class Visit>
void for_each_displaced_word(size_t length, const Visit& visit) {
  size_t moved_to = (length + kStampBytes - 1) / kStampBytes * kStampBytes;
  for (size_t at = kStampAt; at < length; at += kSectorBytes, moved_to += kStampBytes) {
    if (moved_to % kSectorBytes == kStampAt) moved_to += kStampBytes;
    visit(at, moved_to);
  }
}

void write_stamps(char* sectors, size_t bytes, uint32_t stamp) {
  for (size_t at = kStampAt; at < bytes; at += kSectorBytes) std::memcpy(sectors + at, &stamp, kStampBytes);
}
}  // namespace

void stamp_sectors(char* batch, size_t length, size_t padded, uint64_t segment) {
  CAIRN_ASSERT(padded % kSectorBytes == 0 && stamped_length(length) <= padded);
  for_each_displaced_word(length, [batch](size_t at, size_t to) { std::memcpy(batch + to, batch + at, kStampBytes); });
  write_stamps(batch, padded, stamp_of(segment));
}

std::string remove_stamps(std::string_view batch) {
  std::string plain(batch.substr(0, batch.size() - batch.size() / kSectorBytes * kStampBytes));
  for_each_displaced_word(plain.size(), [&](size_t at, size_t from) {
    if (from < batch.size()) plain.replace(at, kStampBytes, batch.substr(from, kStampBytes));
  });
  return plain;
}

std::string unwritten_sectors(size_t bytes, uint64_t segment) {
  std::string sectors(bytes, '\0');
  write_stamps(sectors.data(), bytes / kSectorBytes * kSectorBytes, stamp_of(segment - 1));
  return sectors;
}

SectorState state_of_sector(std::string_view sector, uint64_t segment) {
  if (sector.size() < kSectorBytes) return SectorState::kDamaged;
  const auto stamp = get_fixed<uint32_t>(sector.data() + kStampAt);
  if (stamp == stamp_of(segment)) return SectorState::kWritten;
  return stamp == stamp_of(stamp) ? SectorState::kUnwritten : SectorState::kDamaged;
}

}  // namespace cairn::storage
