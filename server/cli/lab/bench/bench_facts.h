// What a benchmark learns from the answers of the admin API. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::server {

struct BenchRange {
  std::string keyspace;
  uint32_t first_slot = 0, last_slot = 0;
  uint64_t owner = 0;
  std::vector<uint64_t> nodes;  // The nodes that have a replica of the range.
  bool at_rest = false;         // All replicas are well, and the owner leads the range if it has a leader.
};

// Returns the ranges that have slots, from the body of GET /v1/ranges. A malformed body yields none.
std::vector<BenchRange> parse_bench_ranges(std::string_view body);

// Returns a hash tag "{N}" such that keys which begin with it lie in the range.
std::string find_hash_tag_in_range(const BenchRange& range);

// The sum of all series of a metric on a page of /metrics.
double metric_total(std::string_view page, std::string_view name);

}  // namespace cairn::server
