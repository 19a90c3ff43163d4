// A sealed block: the samples of a stretch of time, packed once (docs/internals/formats/series.md). Pure.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "server/commands/series/codec/sample.h"

namespace cairn::server::series {

enum class Codec : uint8_t { kGorilla = 1, kDecimal = 2 };

inline constexpr uint32_t kBlockSamplesMax = 4096;  // No block has more samples.
inline constexpr size_t kBlockHeaderBytesMax = 21;

struct BlockHeader {
  Codec codec = Codec::kGorilla;
  uint32_t count = 0;
  uint64_t first_ms = 0;
  uint64_t last_ms = 0;
};

// Requires: 1 to kBlockSamplesMax samples with rising times. A decimal block becomes Gorilla's if that is shorter.
void append_encoded_sample_block(std::string& out, std::span<const Sample> samples, Codec codec);
// Decodes a block's header, for which the first kBlockHeaderBytesMax bytes are enough. Returns nothing if it is
// corrupt.
std::optional<BlockHeader> decode_block_header(std::string_view block);
// Appends the samples, bit for bit. Their times rise and agree with the header. False: the block is corrupt, and `out`
// is as it was.
bool decode_block(std::string_view block, Samples& out);

}  // namespace cairn::server::series
