// The one coder of integers in decimal blocks (docs/internals/formats/series.md). It counts modulo 2^64. Pure.
#pragma once

#include <span>

#include "server/commands/series/codec/bits.h"

namespace cairn::server::series {

// Requires: there are numbers. It tries the numbers, their differences and their second differences, and writes the
// shortest code.
void encode_integer_column(BitWriter& out, std::span<const uint64_t> numbers);
// Fills `numbers`. A corrupt column gives arbitrary numbers, or makes `in` fail.
void decode_integer_column(BitReader& in, std::span<uint64_t> numbers);

}  // namespace cairn::server::series
