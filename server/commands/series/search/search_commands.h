// The commands that find series by their labels. The connection's node answers them from all ranges.
#pragma once

#include <array>

#include "server/commands/command.h"

namespace cairn::server {

constexpr bool is_series_search(const CommandSpec& spec) {
  return spec.place == CommandPlace::kEverywhere && (spec.categories & kAclTimeSeries) != 0;
}

inline constexpr std::string_view kMultiRangeArguments =
    "from-timestamp to-timestamp [LATEST] [FILTER_BY_TS timestamp:int]... "
    "[FILTER_BY_VALUE values={min-value:double max-value:double}] [COUNT count:int] "
    "[aggregation={[ALIGN align] AGGREGATION aggregator=(AVG|SUM|MIN|MAX|RANGE|COUNT|FIRST|LAST|std-p='STD.P'|"
    "std-s='STD.S'|var-p='VAR.P'|var-s='VAR.S'|TWA|COUNTNAN|COUNTALL) bucket-duration:int "
    "[BUCKETTIMESTAMP bucket-timestamp=(START|MID|END)] [EMPTY]}] [labels=(WITHLABELS|SELECTED_LABELS label...)] "
    "[EXCLUDEEMPTY] FILTER filter... [groupby={GROUPBY label REDUCE reducer=(AVG|SUM|MIN|MAX|RANGE|COUNT|std-p='STD.P'|"
    "std-s='STD.S'|var-p='VAR.P'|var-s='VAR.S'|COUNTNAN|COUNTALL)}]";
inline constexpr std::string_view kSearchDiffers =
    "Does not read a snapshot, and is not allowed in MULTI or scripts. "
    "[Queries](../using/time-series.md#query-by-label)";

// clang-format off
inline constexpr auto kSearchCommands = std::to_array<CommandSpec>({
    {.name = "TS.MGET", .arity = -3, .flags = kReadOnly, .cost = Cost::kKeyspace,
     .categories = kAclRead | kAclTimeSeries | kAclSlow, .place = CommandPlace::kEverywhere,
     .arguments = "[LATEST] [labels=(WITHLABELS|SELECTED_LABELS label...)] FILTER filter...",
     .summary = "The newest sample of each series with some labels", .since = "1.0.0", .differs = kSearchDiffers},
    {.name = "TS.MRANGE", .arity = -4, .flags = kReadOnly, .cost = Cost::kKeyspace,
     .categories = kAclRead | kAclTimeSeries | kAclSlow, .place = CommandPlace::kEverywhere,
     .arguments = kMultiRangeArguments,
     .summary = "Samples of the series with some labels, the oldest first", .since = "1.0.0", .differs = kSearchDiffers},
    {.name = "TS.MREVRANGE", .arity = -4, .flags = kReadOnly, .cost = Cost::kKeyspace,
     .categories = kAclRead | kAclTimeSeries | kAclSlow, .place = CommandPlace::kEverywhere,
     .arguments = kMultiRangeArguments,
     .summary = "Samples of the series with some labels, the newest first", .since = "1.0.0", .differs = kSearchDiffers},
    {.name = "TS.QUERYINDEX", .arity = -2, .flags = kReadOnly, .cost = Cost::kKeyspace,
     .categories = kAclRead | kAclTimeSeries | kAclSlow, .place = CommandPlace::kEverywhere,
     .arguments = "filter...",
     .summary = "The keys of the series with some labels", .since = "1.0.0", .differs = kSearchDiffers},
});
// clang-format on

}  // namespace cairn::server
