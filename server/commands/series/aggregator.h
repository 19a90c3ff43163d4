// What makes one value of the samples of a bucket. Pure.
#pragma once

#include <optional>
#include <span>
#include <string_view>

#include "server/commands/series/codec/sample.h"

namespace cairn::server::series {

// These numbers are stored in compaction rules, and must not change.
enum class Aggregator : uint8_t {
  kAvg,
  kSum,
  kMin,
  kMax,
  kRange,
  kCount,
  kFirst,
  kLast,
  kStdP,
  kStdS,
  kVarP,
  kVarS,
  kTwa,
  kCountNan,
  kCountAll
};
std::optional<Aggregator> parse_aggregator_name(std::string_view name);  // The name may be in any case.
std::string_view to_string(Aggregator aggregator);                       // Returns the name in lower case.

// REDUCE takes the values that series have at one time. Requires: there are some, and the aggregator is not kTwa.
double aggregate_values(Aggregator aggregator, std::span<const double> values);

}  // namespace cairn::server::series
