// Which node has dialled a peer connection, by its hello (docs/internals/formats/peer.md). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "base/codec.h"

namespace cairn::server {

// `sent` are the first bytes from the dialler. Returns nothing while they are too few, and 0 if they are no hello of a
// member. Checking the proof is left to the node that gets the connection.
inline std::optional<uint64_t> dialler_of(std::string_view sent) {
  constexpr size_t kUpToTheNode = 4 + 4 + 17 + 10;  // every hello is longer
  if (sent.size() < kUpToTheNode) return std::nullopt;
  Decoder in(sent.substr(0, kUpToTheNode));
  in.u32();    // length
  in.u32();    // magic
  in.bytes();  // cluster
  return in.varint();
}

}  // namespace cairn::server
