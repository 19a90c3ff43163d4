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
  std::vector<uint64_t> nodes;  // of its replicas
  bool at_rest = false;         // all replicas are well, and its owner leads it if it has a leader
};

// Those with slots, from the body of GET /v1/ranges. None if that is something else.
std::vector<BenchRange> bench_ranges(std::string_view body);

// "{N}": keys that begin so lie in the range.
std::string hash_tag_in(const BenchRange& range);

// The sum of all series of a metric on a page of /metrics.
double metric_total(std::string_view page, std::string_view name);

}  // namespace cairn::server
