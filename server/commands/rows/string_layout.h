// Where the bytes of a string in chunks are (docs/internals/formats/rows.md). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace cairn::server {

// Only the commands on bits make a string longer than kStringBytesMax. They reach 2^32 bits.
inline constexpr uint64_t kBitmapBytesMax = uint64_t{1} << 29;
// A patch is a chunk row whose number has this bit.
inline constexpr uint32_t kPatchNumberBit = uint32_t{1} << 31;

constexpr uint64_t pieces_for(uint64_t bytes, uint64_t piece_bytes) { return (bytes + piece_bytes - 1) / piece_bytes; }

std::string_view without_trailing_zeros(std::string_view bytes);  // A patch is stored so.

// Chunks hold the string as it was last written whole, which is its base. Small changes go into patches: patch N
// replaces the `patch_bytes` bytes from N * patch_bytes on. Bytes that neither of them has are zero.
//
// Invariants: base_length <= length, and both are equal unless the string is patched(). A patch lies within one chunk.
struct StringLayout {
  uint64_t version = 0;
  uint64_t length = 0;
  uint32_t chunk_bytes = 0;
  uint64_t base_length = length;
  uint32_t patch_bytes = 0;  // 0: the string is not patched.
  uint32_t patches = 0;      // The number of patch rows.
  // Of a HyperLogLog that is not patched: its encoded hll::Histogram. Empty: it is not known.
  std::string_view histogram = {};

  // Takes the payload of a meta row, which may be cut off within `histogram`. Without a value it is malformed.
  static std::optional<StringLayout> decode(std::string_view payload);
  void append_meta_row(std::string& out, uint64_t expire_ms) const;

  bool patched() const { return patch_bytes != 0; }
  uint64_t chunks() const { return pieces_for(base_length, chunk_bytes); }
  uint64_t stored_bytes_max() const { return base_length + uint64_t{patches} * patch_bytes; }
};

}  // namespace cairn::server
