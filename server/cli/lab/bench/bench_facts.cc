#include "server/cli/lab/bench/bench_facts.h"

#include <fmt/format.h>

#include <charconv>
#include <nlohmann/json.hpp>
#include <ranges>

#include "sharding/slot.h"

namespace cairn::server {
namespace {

BenchRange parse_bench_range(const nlohmann::json& row) {
  const nlohmann::json& owner = row.at("advertised_owner");
  BenchRange range{.keyspace = row.at("keyspace").get<std::string>(),
                   .first_slot = row.at("slots").at(0).get<uint32_t>(),
                   .last_slot = row.at("slots").at(1).get<uint32_t>(),
                   .owner = owner.is_null() ? 0 : owner.get<uint64_t>(),
                   .nodes = {},
                   .at_rest = row.at("state") == "healthy"};
  for (const nlohmann::json& replica : row.at("replicas")) {
    const auto node = replica.at("node").get<uint64_t>();
    const nlohmann::json& role = replica.at("role");
    const bool in_place = role == "peer" || role == (node == range.owner ? "leader" : "follower");
    range.nodes.push_back(node);
    range.at_rest = range.at_rest && in_place && replica.at("reachable").get<bool>();
  }
  return range;
}

}  // namespace

std::vector<BenchRange> parse_bench_ranges(std::string_view body) {
  std::vector<BenchRange> ranges;
  try {
    for (const nlohmann::json& row : nlohmann::json::parse(body)) {
      if (!row.at("slots").is_null()) ranges.push_back(parse_bench_range(row));
    }
  } catch (const nlohmann::json::exception&) {
    return {};
  }
  return ranges;
}

std::string find_hash_tag_in_range(const BenchRange& range) {
  for (uint64_t number = 0;; ++number) {
    std::string tag = fmt::format("{{{}}}", number);
    const uint32_t slot = sharding::key_slot(tag);
    if (slot >= range.first_slot && slot <= range.last_slot) return tag;
  }
}

double metric_total(std::string_view page, std::string_view name) {
  double total = 0;
  for (const auto piece : std::views::split(page, '\n')) {
    const std::string_view line(piece);
    if (line.substr(0, line.find_first_of("{ ")) != name) continue;
    const std::string_view number = line.substr(line.rfind(' ') + 1);
    double value = 0;
    std::from_chars(number.data(), number.data() + number.size(), value);
    total += value;
  }
  return total;
}

}  // namespace cairn::server
