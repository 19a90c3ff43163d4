// The keys of the workload.
#pragma once

#include <fmt/format.h>

#include <cstdint>
#include <string>
#include <string_view>

namespace cairn::sim::transactions {

// A transaction takes all its keys from one group. The tag keeps them in one slot; without the braces they spread.
inline std::string key_in_group(uint64_t group, std::string_view kind, uint64_t number) {
  return fmt::format("{{{}}}{}{}", group, kind, number);
}

}  // namespace cairn::sim::transactions
