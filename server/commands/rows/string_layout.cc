#include "server/commands/rows/string_layout.h"

#include "base/assert.h"
#include "base/codec.h"
#include "server/commands/rows/row_format.h"

namespace cairn::server {
namespace {
constexpr uint8_t kPatchesFollow = 1, kHistogramFollows = 2;
}  // namespace

std::string_view without_trailing_zeros(std::string_view bytes) {
  constexpr size_t kWordBytes = sizeof(uint64_t);
  while (bytes.size() >= kWordBytes && get_fixed<uint64_t>(&bytes[bytes.size() - kWordBytes]) == 0)
    bytes.remove_suffix(kWordBytes);
  return bytes.substr(0, bytes.find_last_not_of('\0') + 1);
}

std::optional<StringLayout> StringLayout::decode(std::string_view payload) {
  Decoder in(payload);
  StringLayout layout{.version = in.u64(), .length = in.u64(), .chunk_bytes = in.u32()};
  if (in.ok() && !in.at_end()) {
    const uint8_t extension = in.u8();
    if (extension == kPatchesFollow) {
      layout.base_length = in.u32();
      layout.patch_bytes = in.u32();
      layout.patches = in.u32();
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
    put_u8(out, kPatchesFollow);
    put_u32(out, static_cast<uint32_t>(base_length));
    put_u32(out, patch_bytes);
    put_u32(out, patches);
  } else if (!histogram.empty()) {
    put_u8(out, kHistogramFollows);
    put_raw(out, histogram);
  }
}

}  // namespace cairn::server
