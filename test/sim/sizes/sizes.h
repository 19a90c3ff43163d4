// `cairn-sim --sizes`: what clusters of several sizes cost while they are idle, and how they recover from the loss of a
// node and of a zone (docs/reference/benchmarks.md).
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

namespace cairn::sim::sizes {

struct Options {
  std::vector<uint32_t> nodes;  // One cluster is run for each.
  uint32_t ranges_per_node = 20;
  bool all_to_all = false;  // No link rests.
};

// Reads a list like "3,10,30". The result is empty unless every size is at least 3 and at most 1,000.
std::vector<uint32_t> parse_sizes(std::string_view text);
// Prints a table with a column for each size, and then the violations. Returns the exit code.
int run(uint64_t seed, const Options& options, bool verbose);

}  // namespace cairn::sim::sizes
