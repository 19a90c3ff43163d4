// One query on one series: filters, buckets and COUNT, block by block.
#pragma once

#include "server/commands/series/series.h"

namespace cairn::server::series {

struct QuerySource {
  Series& series;
  uint64_t from_ms = 0;               // Older samples count as absent.
  std::optional<Sample> latest = {};  // This sample is taken as following the stored ones.
};

// `visit` gets the results in their order, in pieces. No piece ends within a result (Query::values_per_result).
void run_query(const QuerySource& source, const Query& query, const Series::Pieces& visit);
// The first sample from one end of an interval that is no NaN.
std::optional<Sample> first_non_nan_sample(Series& series, uint64_t from_ms, uint64_t to_ms, End from);

}  // namespace cairn::server::series
