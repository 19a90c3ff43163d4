#include "server/commands/series/aggregator.h"

#include <algorithm>
#include <array>
#include <cmath>

#include "server/commands/series/buckets.h"

namespace cairn::server::series {
namespace {
constexpr auto kAggregatorNames =
    std::to_array<std::string_view>({"avg", "sum", "min", "max", "range", "count", "first", "last", "std.p", "std.s",
                                     "var.p", "var.s", "twa", "countnan", "countall"});
}  // namespace

std::optional<Aggregator> parse_aggregator_name(std::string_view name) {
  const auto lower = [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c + 32) : c; };
  for (size_t i = 0; i < kAggregatorNames.size(); ++i) {
    if (std::ranges::equal(name, kAggregatorNames.at(i), {}, lower)) return static_cast<Aggregator>(i);
  }
  return std::nullopt;
}

std::string_view to_string(Aggregator aggregator) { return kAggregatorNames.at(static_cast<size_t>(aggregator)); }

double aggregate_values(Aggregator aggregator, std::span<const double> values) {
  Accumulator all(aggregator);
  for (const double value : values) {
    const Sample sample{0, value};
    if (sees_nan(aggregator) || !std::isnan(value)) all.add({&sample, 1});
  }
  if (all.empty()) return aggregator == Aggregator::kCount ? 0 : kNan;
  return all.result();
}

}  // namespace cairn::server::series
