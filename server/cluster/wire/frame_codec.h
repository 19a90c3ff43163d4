// What the encoders and decoders of frames have in common.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/codec.h"
#include "server/cluster/wire/peer_frames.h"

namespace cairn::server {

inline constexpr uint64_t kListMax = kForwardArgumentsMax;  // No list in a frame has more items.

inline std::string begin(FrameKind kind) {
  std::string out;
  put_u8(out, static_cast<uint8_t>(kind));
  return out;
}
inline bool expect(Decoder& in, FrameKind kind) { return in.u8() == static_cast<uint8_t>(kind) && in.ok(); }
// The number of items that follow, refused when they could not fit into what is left.
inline uint64_t count(Decoder& in) {
  const uint64_t n = in.varint();
  if (n > kListMax || n > in.remaining()) {
    in.fail();
    return 0;
  }
  return n;
}
template <class T>
std::optional<T> finish(Decoder& in, T value) {
  if (!in.ok() || !in.at_end()) return std::nullopt;
  return std::optional<T>(std::move(value));
}

}  // namespace cairn::server
