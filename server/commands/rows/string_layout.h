// Where the bytes of a string in chunks are (docs/internals/formats/rows.md). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/commands/rows/key_state.h"

namespace cairn::server {

// Only the commands on bits make a string longer than kStringBytesMax. They reach 2^32 bits.
inline constexpr uint64_t kBitmapBytesMax = uint64_t{1} << 29;
// A patch is a chunk row whose number has one of these bits. The second one marks a patch that overlays the base.
inline constexpr uint32_t kPatchNumberBit = uint32_t{1} << 31, kOverlayNumberBit = uint32_t{1} << 30;
constexpr bool is_overlay_row(uint32_t number) { return number >= kOverlayNumberBit && number < kPatchNumberBit; }

constexpr uint64_t pieces_for(uint64_t bytes, uint64_t piece_bytes) { return (bytes + piece_bytes - 1) / piece_bytes; }

std::string_view without_trailing_zeros(std::string_view bytes);

// The row of a patch is plain or packed. A plain row has the patch without its trailing zeros. A packed one lists the
// runs of bytes between stretches of zeros, and ends with a zero byte.
inline bool is_packed_patch(std::string_view row) { return row.ends_with('\0'); }
std::string pack_patch(std::string_view bytes);  // Returns the shorter of the two rows.
// Calls `run` with the stored bytes of a row, in ascending order. False: it is malformed, or exceeds `patch_bytes`.
bool visit_patch_runs(std::string_view row, uint64_t patch_bytes, const PieceVisit& run);
bool unpack_patch(std::string_view row, uint64_t patch_bytes, std::string& plain);  // False: as above.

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
  // The patches within the base are overlay rows, which do not count towards a size limit. False in old rows.
  bool has_overlays = false;
  uint32_t tail_bytes = 0;  // With `has_overlays`, the size of the patch rows behind the base.
  // Of a HyperLogLog that is not patched: its encoded hll::Histogram. Empty: it is not known.
  std::string_view histogram = {};

  // Takes the payload of a meta row, which may be cut off within `histogram`. Without a value it is malformed.
  static std::optional<StringLayout> decode(std::string_view payload);
  void append_meta_row(std::string& out, uint64_t expire_ms) const;

  bool patched() const { return patch_bytes != 0; }
  uint64_t chunks() const { return pieces_for(base_length, chunk_bytes); }
  uint64_t patches_of_base() const { return pieces_for(base_length, patch_bytes); }  // Requires: patched().
  uint64_t row_number_of_patch(uint64_t number) const {
    return (has_overlays && number < patches_of_base() ? kOverlayNumberBit : kPatchNumberBit) + number;
  }
  uint64_t stored_bytes_max() const { return base_length + uint64_t{patches} * patch_bytes; }
  // The bytes of the rows that count towards a size limit. Without `has_overlays`, this is an upper bound.
  uint64_t counted_bytes() const { return has_overlays ? base_length + tail_bytes : stored_bytes_max(); }
};

}  // namespace cairn::server
