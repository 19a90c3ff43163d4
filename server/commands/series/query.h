// What TS.RANGE and related commands ask of one series (docs/using/time-series.md). Pure.
#pragma once

#include <cstddef>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "server/commands/command.h"
#include "server/commands/series/aggregator.h"

namespace cairn::server::series {

struct Query {
  enum class Stamp : uint8_t { kStart, kMiddle, kEnd };  // BUCKETTIMESTAMP

  uint64_t from_ms = 0;  // Both `from_ms` and `to_ms` are included.
  uint64_t to_ms = kTimeMax;
  bool reverse = false;
  bool latest = false;
  std::optional<std::vector<uint64_t>> only_times;       // The times of FILTER_BY_TS, sorted.
  std::optional<std::pair<double, double>> only_values;  // The bounds of FILTER_BY_VALUE.
  uint64_t count = ~uint64_t{0};
  std::optional<Aggregator> aggregator;
  uint64_t bucket_ms = 0;
  uint64_t align_ms = 0;
  Stamp stamp = Stamp::kStart;
  bool empty = false;  // The option EMPTY: buckets without samples are reported too.
};

// `words` are from, to and the options; words that are no option are passed over. Returns the error; empty: none.
std::string_view parse_query(Argv words, Query& query);

// The parsers return false if the text is no time from 0 to kTimeMax, or no value. NaN and the infinities are values.
bool parse_time(std::string_view text, uint64_t& ms);
bool parse_value(std::string_view text, double& value);
bool parse_bound(std::string_view text, uint64_t& ms);  // Accepts a time, `-` or `+`.
// Parses the option AGGREGATION. `words` begin with its two arguments. Returns the error, or an empty text.
std::string_view parse_aggregation(Argv words, Aggregator& aggregator, uint64_t& bucket_ms);

inline constexpr std::string_view kWrongFrom = "ERR TSDB: wrong fromTimestamp";
inline constexpr std::string_view kWrongTo = "ERR TSDB: wrong toTimestamp";

// Writes the shortest digits that parse to the same value.
void write_value(RespWriter& reply, double value);
// A sample is [integer, value]; the value is a simple string in RESP2, and a double in RESP3.
void write_sample(RespWriter& reply, Sample sample);

}  // namespace cairn::server::series
