// Reads a series of RedisTimeSeries, the module type TSDB-TYPE (docs/internals/formats/modules.md).
#pragma once

#include <functional>
#include <span>
#include <string>

#include "server/commands/dump/module_parts.h"
#include "server/commands/series/payload.h"

namespace cairn::server::rdb {

inline constexpr uint64_t kSeriesVersionMin = 6, kSeriesVersionMax = 9;

// Gets the samples of a series by rising time, at most series::kDumpedBlockSamples at once. False ends the reading.
using SampleSink = std::function<bool(std::span<const series::Sample>)>;

// Sets the options and settings of `into`, and then hands over the samples that its RETENTION does not hide. It reads
// all parts. Returns what the series is if Cairn cannot hold it, and otherwise nothing.
// A rule that has seen no sample gets the highest `since_ms`, and any other rule 0.
std::string read_module_series(ModuleParts& parts, uint64_t version, series::Dumped& into,
                               const SampleSink& sample_sink);

}  // namespace cairn::server::rdb
