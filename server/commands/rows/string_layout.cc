#include "server/commands/rows/string_layout.h"

#include "base/assert.h"
#include "base/codec.h"
#include "server/commands/rows/row_format.h"

namespace cairn::server {
namespace {
constexpr uint8_t kPatchesFollow = 1, kHistogramFollows = 2, kOverlaysFollow = 3;

// Returns the offset of the first byte from `at` on that is not zero. Requires: there is one.
size_t skip_zero_bytes(std::string_view bytes, size_t at) {
  while (at + sizeof(uint64_t) <= bytes.size() && get_fixed<uint64_t>(&bytes[at]) == 0) at += sizeof(uint64_t);
  return bytes.find_first_not_of('\0', at);
}
}  // namespace

std::string_view without_trailing_zeros(std::string_view bytes) {
  constexpr size_t kWordBytes = sizeof(uint64_t);
  while (bytes.size() >= kWordBytes && get_fixed<uint64_t>(&bytes[bytes.size() - kWordBytes]) == 0)
    bytes.remove_suffix(kWordBytes);
  return bytes.substr(0, bytes.find_last_not_of('\0') + 1);
}

std::string pack_patch(std::string_view bytes) {
  constexpr std::string_view kShortestGap("\0\0\0\0", 4);  // The two numbers in front of a run may take as much.
  bytes = without_trailing_zeros(bytes);
  std::string row;
  for (size_t end = 0; end < bytes.size();) {
    const size_t start = skip_zero_bytes(bytes, end);
    put_varint(row, start - end);
    end = std::min(bytes.find(kShortestGap, start), bytes.size());
    put_bytes(row, bytes.substr(start, end - start));
  }
  row += '\0';
  return row.size() < bytes.size() ? row : std::string(bytes);
}

bool visit_patch_runs(std::string_view row, uint64_t patch_bytes, const PieceVisit& run) {
  if (row.size() > patch_bytes) return false;
  if (!is_packed_patch(row)) {
    run(0, row);
    return true;
  }
  uint64_t end = 0;
  for (Decoder in(row.substr(0, row.size() - 1)); !in.at_end();) {
    const uint64_t gap = in.varint();
    const std::string_view bytes = in.bytes();
    if (!in.ok() || gap > patch_bytes || end + gap + bytes.size() > patch_bytes) return false;
    run(end + gap, bytes);
    end += gap + bytes.size();
  }
  return true;
}

bool unpack_patch(std::string_view row, uint64_t patch_bytes, std::string& plain) {
  plain.clear();
  return visit_patch_runs(row, patch_bytes, [&plain](uint64_t at, std::string_view run) {
    plain.resize(at);
    plain += run;
  });
}

std::optional<StringLayout> StringLayout::decode(std::string_view payload) {
  Decoder in(payload);
  StringLayout layout{.version = in.u64(), .length = in.u64(), .chunk_bytes = in.u32()};
  if (in.ok() && !in.at_end()) {
    const uint8_t extension = in.u8();
    if (extension == kPatchesFollow || extension == kOverlaysFollow) {
      layout.base_length = in.u32();
      layout.patch_bytes = in.u32();
      layout.patches = in.u32();
      layout.has_overlays = extension == kOverlaysFollow;
      if (layout.has_overlays) layout.tail_bytes = in.u32();
      if (!in.at_end() || !layout.patched() || layout.chunk_bytes % layout.patch_bytes != 0) return std::nullopt;
    } else {
      layout.histogram = in.rest();
      if (extension != kHistogramFollows || layout.histogram.empty()) return std::nullopt;
    }
  }
  const bool valid = in.ok() && layout.chunk_bytes != 0 && layout.base_length <= kStringBytesMax &&
                     layout.base_length <= layout.length && layout.length <= kBitmapBytesMax;
  return valid ? std::optional(layout) : std::nullopt;
}

void StringLayout::append_meta_row(std::string& out, uint64_t expire_ms) const {
  CAIRN_ASSERT(patched() ? histogram.empty() && base_length <= length : base_length == length);
  append_chunked_meta(out, expire_ms, version, length, chunk_bytes);
  if (patched()) {
    put_u8(out, has_overlays ? kOverlaysFollow : kPatchesFollow);
    put_u32(out, static_cast<uint32_t>(base_length));
    put_u32(out, patch_bytes);
    put_u32(out, patches);
    if (has_overlays) put_u32(out, tail_bytes);
  } else if (!histogram.empty()) {
    put_u8(out, kHistogramFollows);
    put_raw(out, histogram);
  }
}

}  // namespace cairn::server
