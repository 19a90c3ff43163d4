// Tells a torn write from a damaged one. Pure.
//
// The last batch of a log may fail its checksum for two reasons. If a power failure interrupted its write, nobody was
// told that it is durable. If the disk damaged it later, it may have been acknowledged. So every sector of a stamped
// segment ends with a stamp that names the segment in which it was last written. A sector with the stamp of an earlier
// segment proves that the write never finished. docs/internals/formats/log.md has the layout.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace cairn::storage {

inline constexpr size_t kSectorBytes = 512;  // A disk writes so many bytes entirely or not at all.
inline constexpr size_t kStampBytes = 4;

// The bytes that make way for the stamps move to the end of the batch, which grows to this length.
constexpr size_t stamped_length(size_t length) {
  const size_t words = (length + kStampBytes - 1) / kStampBytes * kStampBytes;
  return words + (words - 1) / (kSectorBytes - kStampBytes) * kStampBytes;
}

// Stamps all sectors of the `padded` bytes at `batch`.
// Requires: zeros follow the first `length` bytes, and `padded` is at least stamped_length(length).
void stamp_sectors(char* batch, size_t length, size_t padded, uint64_t segment);
// Returns the batch as it was before stamp_sectors(), with up to three zeros appended.
std::string remove_stamps(std::string_view batch);
// Returns what a new segment is filled with: sectors that an earlier segment seems to have written.
std::string unwritten_sectors(size_t bytes, uint64_t segment);

enum class SectorState : uint8_t { kWritten, kUnwritten, kDamaged };
SectorState state_of_sector(std::string_view sector, uint64_t segment);

}  // namespace cairn::storage
