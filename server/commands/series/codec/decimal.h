// The codec of sealed blocks: a value is an integer over a power of ten, and a correction of its bits
// (docs/internals/formats/series.md). Pure.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "server/commands/series/codec/sample.h"

namespace cairn::server::series {

// Requires: 1 to kBlockSamplesMax samples. Their times count from that of the first.
void append_decimal_stream(std::string& out, std::span<const Sample> samples);
// Fills `samples`, which are 1 to kBlockSamplesMax. False: the stream is corrupt.
bool decode_decimal_stream(std::string_view stream, uint64_t first_ms, std::span<Sample> samples);

}  // namespace cairn::server::series
