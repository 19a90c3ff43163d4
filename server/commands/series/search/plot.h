// Downsamples one time series to the width of a chart.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/series/access.h"

namespace cairn::server::series {

inline constexpr uint64_t kPlotWidthMax = 10'000;

struct Plot {
  // A column has the samples of one bucket, and at least one.
  struct Column {
    uint64_t first_ms = 0, last_ms = 0;
    uint64_t finite = 0, nans = 0, above = 0, below = 0;  // The last two count infinities.
    double min = 0, avg = 0, max = 0;                     // These three take only finite values into account.
  };
  Labels labels;
  uint64_t bucket_ms = 0;  // The buckets divide the time from the first sample to the last one.
  std::vector<Column> columns;

  std::string encode() const;
  static std::optional<Plot> decode(std::string_view bytes);
};

// Its arguments are the key, from, to and the width. Its reply is a bulk string with a Plot; null: the key is no
// series.
extern const CommandSpec kPlotCommand;

}  // namespace cairn::server::series
