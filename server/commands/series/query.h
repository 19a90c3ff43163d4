// What TS.RANGE and related commands ask of one series (docs/using/time-series.md). Pure.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/commands/command.h"
#include "server/commands/series/aggregator.h"
#include "server/commands/series/option_table.h"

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
  std::vector<Aggregator> aggregators;  // With any of them the query gives buckets, and not samples.
  uint64_t bucket_ms = 0;
  uint64_t align_ms = 0;
  Stamp stamp = Stamp::kStart;
  bool empty = false;  // The option EMPTY: buckets without samples are reported too.

  // A result is this many consecutive Samples with one time: one for each aggregator.
  size_t values_per_result() const { return aggregators.empty() ? 1 : aggregators.size(); }
};

inline constexpr size_t kAggregatorsMax = 16;  // The limit on the aggregators of one query.

// Fills a Query from the words of a command. Each function returns an error, or an empty text.
class QueryParser {
 public:
  explicit QueryParser(Query& query) : query_(query) {}

  std::string_view parse_time_bounds(std::string_view from, std::string_view to);
  std::string_view parse_option(OptionReader& options);  // Requires: the reader is at an option of Syntax::kRange.
  std::string_view check_required_aggregation() const;

 private:
  std::string_view parse_timestamp_filter(OptionReader& options);
  std::string_view parse_aggregators(std::string_view names, std::string_view duration);
  std::string_view parse_alignment(std::string_view word);
  std::string_view parse_bucket_timestamp(std::string_view word);

  Query& query_;
  bool needs_buckets_ = false;
};

// `words` are from, to and the options of TS.RANGE. Returns an error text, which is empty on success.
std::string parse_query(Argv words, Query& query);

// The parsers return false if the text is no time from 0 to kTimeMax, or no value. NaN and the infinities are values.
bool parse_time(std::string_view text, uint64_t& ms);
bool parse_sample_value(std::string_view text, double& value);
bool parse_time_range_bound(std::string_view text, uint64_t& ms);  // Accepts a time, `-` or `+`.
// Parses the two arguments of the option AGGREGATION, with one aggregator. Returns the error, or an empty text.
std::string_view parse_aggregation(std::string_view name, std::string_view duration, Aggregator& aggregator,
                                   uint64_t& bucket_ms);

inline constexpr std::string_view kWrongFrom = "ERR TSDB: wrong fromTimestamp";
inline constexpr std::string_view kWrongTo = "ERR TSDB: wrong toTimestamp";

// Writes the shortest digits that parse to the same value.
void write_sample_value(RespWriter& reply, double value);
// A sample is [integer, value]; the value is a simple string in RESP2, and a double in RESP3.
void write_sample(RespWriter& reply, Sample sample);
// Writes the results of a query, each as an array of its time and its values. It stops if the reply is too long.
void write_results(RespWriter& reply, const Query& query, std::span<const Sample> results);

}  // namespace cairn::server::series
