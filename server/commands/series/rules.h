// Rules keep a destination equal to the closed buckets of its source (docs/using/time-series.md). They keep no running
// sums: a bucket is computed from the source's samples.
//
// The partner of a series is a key that the command does not name, so the command has the flag kFollowsRules.
#pragma once

#include "server/commands/series/series.h"

namespace cairn::server::series {

// The next three functions change a series and the destinations of its rules. The caller saves the series.
std::string_view add_sample_and_apply_rules(Series& series, Sample sample,
                                            Policy policy);  // Returns the error, or nothing.
uint64_t delete_samples_and_apply_rules(Series& series, uint64_t from_ms, uint64_t to_ms);
void set_options_and_prune_rules(Series& series, const Options& options);

// Returns the unfinished bucket of the compaction rule that writes to this series, which the option LATEST shows.
std::optional<Sample> compute_unfinished_bucket(Series& destination);

// rules_with_existing_destination() and existing_source_key() leave out rules whose other series was deleted or
// replaced.
std::vector<Rule> rules_with_existing_destination(Series& source);
std::optional<std::string> existing_source_key(Series& destination);

// `to` is absent, and becomes what `from` is, but for the sealed blocks. It takes the place of `from` in rules if
// `renames`, and has no rules otherwise. The caller saves it.
void copy_series(Series& from, Series& to, bool renames);

// One leader writes both series of a rule, so no split may part them.
inline constexpr std::string_view kRuleApart = "CROSSSLOT the series of a rule need one slot: give them one {tag}";
bool can_link_keys_by_rule(const EvalContext& ctx, std::string_view a, std::string_view b);

}  // namespace cairn::server::series
