// The table of the commands on one time series (docs/using/time-series.md).
#pragma once

#include <array>

#include "server/commands/collection/call.h"

namespace cairn::server {
namespace series {
void run_add(Call& call);
void run_alter(Call& call);
void run_create(Call& call);
void run_createrule(Call& call);
void run_decrby(Call& call);
void run_del(Call& call);
void run_deleterule(Call& call);
void run_get(Call& call);
void run_incrby(Call& call);
void run_info(Call& call);
void run_madd(Call& call);
void run_range(Call& call);
void run_revrange(Call& call);

// The positions are the numbers of Policy and Packing.
inline constexpr auto kPolicyNames = std::to_array<std::string_view>({"BLOCK", "FIRST", "LAST", "MIN", "MAX", "SUM"});
inline constexpr auto kPackingNames = std::to_array<std::string_view>({"COMPRESSED", "UNCOMPRESSED", "GORILLA"});
}  // namespace series

// clang-format off
#define CAIRN_POLICIES "(BLOCK|FIRST|LAST|MIN|MAX|SUM)"
#define CAIRN_AGGREGATORS \
  "aggregator=(AVG|SUM|MIN|MAX|RANGE|COUNT|FIRST|LAST|std-p='STD.P'|std-s='STD.S'|var-p='VAR.P'|var-s='VAR.S'|TWA|" \
  "COUNTNAN|COUNTALL)"
#define CAIRN_SERIES_ENCODING " [ENCODING encoding=(COMPRESSED|UNCOMPRESSED|GORILLA)]"
#define CAIRN_SERIES_OPTIONS \
  " [RETENTION retention:int] [CHUNK_SIZE chunk-size:int] [DUPLICATE_POLICY policy=" CAIRN_POLICIES "]" \
  " [IGNORE ignore={max-time-diff:int max-value-diff:double}] [LABELS labels={label label-value}]..."
#define CAIRN_SERIES_QUERY \
  "key:key from-timestamp to-timestamp [LATEST] [FILTER_BY_TS timestamp:int]..." \
  " [FILTER_BY_VALUE values={min-value:double max-value:double}] [COUNT count:int]" \
  " [aggregation={[ALIGN align] AGGREGATION " CAIRN_AGGREGATORS " bucket-duration:int" \
  " [BUCKETTIMESTAMP bucket-timestamp=(START|MID|END)] [EMPTY]}]"

inline constexpr auto kSeriesCommands = std::to_array<CommandSpec>({
    {.name = "TS.ADD", .arity = -4, .flags = kWrite | kDenyOom | kFollowsRules, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclTimeSeries | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<series::run_add>, .key_flags = "RW update",
     .arguments = "key:key timestamp value:double [ON_DUPLICATE on-duplicate=" CAIRN_POLICIES "]"
                  CAIRN_SERIES_ENCODING CAIRN_SERIES_OPTIONS,
     .summary = "Adds a sample, and makes the series if it is missing", .since = "1.0.0"},
    {.name = "TS.ALTER", .arity = -2, .flags = kWrite | kDenyOom | kFollowsRules, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclTimeSeries | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<series::run_alter>, .key_flags = "RW update", .arguments = "key:key" CAIRN_SERIES_OPTIONS,
     .summary = "Changes the options or labels of a series", .since = "1.0.0"},
    {.name = "TS.CREATE", .arity = -2, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclTimeSeries | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<series::run_create>, .key_flags = "RW insert",
     .arguments = "key:key" CAIRN_SERIES_ENCODING CAIRN_SERIES_OPTIONS,
     .summary = "Makes an empty time series", .since = "1.0.0"},
    {.name = "TS.CREATERULE", .arity = -6, .flags = kWrite | kDenyOom | kFollowsRules, .first_key = 1, .last_key = 2,
     .step = 1, .categories = kAclWrite | kAclTimeSeries | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<series::run_createrule>, .key_flags = "RW access update|RW update",
     .arguments = "source:key destination:key AGGREGATION " CAIRN_AGGREGATORS " bucket-duration:int"
                  " [align-timestamp:int]",
     .summary = "Lets a series write its buckets to another one", .since = "1.0.0"},
    {.name = "TS.DECRBY", .arity = -3, .flags = kWrite | kDenyOom | kFollowsRules, .first_key = 1, .last_key = 1,
     .step = 1, .categories = kAclWrite | kAclTimeSeries | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<series::run_decrby>, .key_flags = "RW access update",
     .arguments = "key:key value:double [TIMESTAMP timestamp]" CAIRN_SERIES_ENCODING CAIRN_SERIES_OPTIONS,
     .summary = "Adds a sample that is so much below the newest one", .since = "1.0.0"},
    {.name = "TS.DEL", .arity = 4, .flags = kWrite | kFollowsRules, .first_key = 1, .last_key = 1, .step = 1, .cost = Cost::kChange,
     .categories = kAclWrite | kAclTimeSeries | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<series::run_del>, .key_flags = "RW delete",
     .arguments = "key:key from-timestamp to-timestamp",
     .summary = "Deletes the samples between two times", .since = "1.6.0"},
    {.name = "TS.DELETERULE", .arity = 3, .flags = kWrite, .first_key = 1, .last_key = 2, .step = 1,
     .categories = kAclWrite | kAclTimeSeries | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<series::run_deleterule>, .key_flags = "RW update",
     .arguments = "source:key destination:key", .summary = "Ends a rule; both series stay", .since = "1.0.0"},
    {.name = "TS.GET", .arity = -2, .flags = kReadOnly | kFollowsRulesIfLatest, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclTimeSeries | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<series::run_get>, .key_flags = "RO access", .arguments = "key:key [LATEST]",
     .summary = "The newest sample of a series", .since = "1.0.0"},
    {.name = "TS.INCRBY", .arity = -3, .flags = kWrite | kDenyOom | kFollowsRules, .first_key = 1, .last_key = 1,
     .step = 1, .categories = kAclWrite | kAclTimeSeries | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<series::run_incrby>, .key_flags = "RW access update",
     .arguments = "key:key value:double [TIMESTAMP timestamp]" CAIRN_SERIES_ENCODING CAIRN_SERIES_OPTIONS,
     .summary = "Adds a sample that is so much above the newest one", .since = "1.0.0"},
    {.name = "TS.INFO", .arity = -2, .flags = kReadOnly | kFollowsRules, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclTimeSeries | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<series::run_info>, .key_flags = "RO access", .arguments = "key:key [DEBUG] [BLOCKS]",
     .summary = "The options, labels, rules and sizes of a series", .since = "1.0.0"},
    {.name = "TS.MADD", .arity = -4, .flags = kWrite | kDenyOom | kFollowsRules | kTakesSamples, .first_key = 1,
     .last_key = -1, .step = 3, .categories = kAclWrite | kAclTimeSeries | kAclSlow, .place = CommandPlace::kScatter,
     .evaluate = &with_call<series::run_madd>, .key_flags = "RW update",
     .arguments = "samples={key:key timestamp value:double}...",
     .summary = "Adds samples to series that exist", .since = "1.0.0"},
    {.name = "TS.RANGE", .arity = -4, .flags = kReadOnly | kFollowsRulesIfLatest, .first_key = 1, .last_key = 1,
     .step = 1, .cost = Cost::kValue,
     .categories = kAclRead | kAclTimeSeries | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<series::run_range>, .key_flags = "RO access", .arguments = CAIRN_SERIES_QUERY,
     .summary = "The samples or buckets between two times, oldest first", .since = "1.0.0"},
    {.name = "TS.REVRANGE", .arity = -4, .flags = kReadOnly | kFollowsRulesIfLatest, .first_key = 1, .last_key = 1,
     .step = 1, .cost = Cost::kValue,
     .categories = kAclRead | kAclTimeSeries | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<series::run_revrange>, .key_flags = "RO access", .arguments = CAIRN_SERIES_QUERY,
     .summary = "The samples or buckets between two times, newest first", .since = "1.4.0"},
});
// clang-format on

#undef CAIRN_POLICIES
#undef CAIRN_AGGREGATORS
#undef CAIRN_SERIES_ENCODING
#undef CAIRN_SERIES_OPTIONS
#undef CAIRN_SERIES_QUERY

}  // namespace cairn::server
