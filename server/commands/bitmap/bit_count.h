// Counts bits with the best instructions that the CPU has.
#pragma once

#include <cstdint>
#include <string_view>

namespace cairn::server {

uint64_t count_set_bits(std::string_view bytes);
// The same with the instructions of the build's target only. On ARM64 these include a population count.
uint64_t count_set_bits_portably(std::string_view bytes);

}  // namespace cairn::server
