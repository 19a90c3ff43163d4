#include "server/commands/series/rules.h"

#include <algorithm>

#include "server/commands/databases.h"
#include "server/commands/keyspaces/database_zero.h"
#include "server/commands/series/query_run.h"
#include "sharding/slot.h"

namespace cairn::server::series {
namespace {

// Opens the other series of a compaction rule, if that series refers back to this one.
class Partner {
 public:
  enum class Role : uint8_t { kSource, kDestination };

  Partner(Series& of, std::string_view key, Role role) {
    Call& call = of.call();
    if (key == of.key() || is_key_routed_to_other_keyspace(call.ctx, key)) return;
    if (!call.ctx.rows.use_key(key)) {
      call.rows_missing();
      return;
    }
    Series& other = series_.emplace(call, key, Series::Reach::kOther);
    if (!other.found()) return;
    const Settings& settings = other.settings();
    linked_ = role == Role::kDestination ? settings.source == of.key()
                                         : std::ranges::count(settings.rules, of.key(), &Rule::destination) != 0;
  }
  Series* get() { return linked_ && series_ && series_->call().ok() ? &*series_ : nullptr; }

 private:
  std::optional<Series> series_;
  bool linked_ = false;
};

// The time of the stored sample of an interval that lies next to one of its ends.
std::optional<uint64_t> outermost_sample_time_between(Series& series, uint64_t from_ms, uint64_t to_ms, End from) {
  std::optional<uint64_t> found;
  series.scan_samples(from_ms, to_ms, from, [&](std::span<const Sample> piece) {
    found = from == End::kLow ? piece.front().ms : piece.back().ms;
    return false;
  });
  return found;
}

// A source may have lost its oldest samples to a retention that was lifted since, or it was restored without them. The
// destination then has the only copy of their buckets. A late sample at `late_ms` brings that to light if it comes
// before all buckets of the source, and the destination has a bucket from there on that the source cannot account for.
// Returns the time from which the source is complete then. Requires: the bucket of `late_ms` is closed.
std::optional<uint64_t> find_start_of_complete_buckets(Series& source, const Rule& rule, uint64_t late_ms) {
  const uint64_t seen_ms = rule.seen_from_ms(source.retained_from_ms());
  const Bucket late = rule.bucket(late_ms);
  if (late_ms < seen_ms || outermost_sample_time_between(source, seen_ms, late.end_ms - 1, End::kHigh))
    return std::nullopt;
  const std::optional<uint64_t> oldest_ms = outermost_sample_time_between(source, late.end_ms, kTimeMax, End::kLow);
  Partner partner(source, rule.destination, Partner::Role::kDestination);
  Series* const destination = partner.get();
  if (!oldest_ms || destination == nullptr) return std::nullopt;
  const uint64_t complete_ms = rule.bucket(*oldest_ms).start_ms;
  const uint64_t from_ms = std::max(late.start_ms, destination->visible_from_ms());
  return outermost_sample_time_between(*destination, from_ms, complete_ms - 1, End::kLow) ? std::optional(complete_ms)
                                                                                          : std::nullopt;
}

// Runs before a late sample is added. No rule computes a bucket again whose samples are lost.
void advance_rules_past_lost_samples(Series& source, uint64_t late_ms, uint64_t newest_ms) {
  for (size_t i = 0; i < source.settings().rules.size(); ++i) {
    const Rule& rule = source.settings().rules[i];
    if (rule.bucket(late_ms).end_ms > newest_ms) continue;
    if (const auto complete_ms = find_start_of_complete_buckets(source, rule, late_ms))
      source.mutable_settings().rules[i].since_ms = *complete_ms;
  }
}

// The newest samples, from `deleted_from_ms` on, have gone. A rule that was made behind a sample far ahead sees the
// samples that come from now on. But a bucket of the destination that the source has not closed is the only trace of
// lost samples, so the rule begins behind it.
uint64_t rule_since_ms_after_tail_delete(Series& source, const Rule& rule, uint64_t deleted_from_ms) {
  const std::optional<Sample> newest = source.head().newest;
  Partner partner(source, rule.destination, Partner::Role::kDestination);
  if (Series* const destination = partner.get()) {
    const uint64_t from_ms = std::max(newest ? rule.bucket(newest->ms).start_ms : 0, destination->visible_from_ms());
    const uint64_t end_ms = rule.bucket(std::min(deleted_from_ms, kTimeMax)).start_ms;
    const auto lost_ms =
        from_ms < end_ms ? outermost_sample_time_between(*destination, from_ms, end_ms - 1, End::kHigh) : std::nullopt;
    if (lost_ms) return rule.bucket(*lost_ms).end_ms;
  }
  return std::min(rule.since_ms, newest ? newest->ms + 1 : 0);
}

// Runs before the bound of RETENTION may fall. A rule whose destination has gone must not keep hidden samples.
void drop_rules_without_destination(Series& source) {
  if (!source.head().has_rules || source.retained_from_ms() == 0) return;
  std::vector<Rule> rules = rules_with_existing_destination(source);
  if (rules.size() != source.settings().rules.size()) source.mutable_settings().rules = std::move(rules);
}

// Computes the buckets that have the times from `first_ms` to `last_ms`.
Samples compute_buckets(Series& source, const Rule& rule, uint64_t seen_ms, uint64_t first_ms, uint64_t last_ms) {
  Query query;
  query.aggregators = {rule.aggregator};
  query.bucket_ms = rule.bucket_ms;
  query.align_ms = rule.align_ms;
  query.from_ms = rule.bucket(first_ms).start_ms;
  // The line of twa reaches the start of the next bucket.
  query.to_ms = std::min(rule.bucket(last_ms).end_ms - (rule.aggregator == Aggregator::kTwa ? 0 : 1), kTimeMax);
  Samples results;
  run_query({source, seen_ms}, query, [&](std::span<const Sample> piece) {
    std::ranges::copy_if(piece, std::back_inserter(results), [&](Sample result) { return result.ms <= last_ms; });
    return true;
  });
  return results;
}

// Writes the results, and deletes all else that the destination has from `from_ms` to `to_ms`.
void replace_buckets(Series& destination, uint64_t from_ms, uint64_t to_ms, const Samples& results) {
  bool changed = false;
  for (const Sample& result : results) {
    if (result.ms > from_ms)
      changed |= destination.remove_visible_samples(from_ms, std::min(result.ms - 1, to_ms)).count > 0;
    from_ms = std::max(from_ms, result.ms + 1);
  }
  if (from_ms <= to_ms) changed |= destination.remove_visible_samples(from_ms, to_ms).count > 0;
  for (const Sample& result : results) {
    if (destination.check_timestamp_allowed(result.ms).empty())
      changed |= destination.upsert_sample(result, Policy::kLast).empty();
  }
  destination.save();
  if (changed) notify(destination.call().ctx, kModuleEvent, "ts.add:dest", destination.key());
}

// A time interval of the source whose buckets must be computed again.
struct Change {
  uint64_t first_ms = 0;
  uint64_t last_ms = 0;
  uint64_t retained_from_ms = 0;  // before the change
  bool closes = false;            // The samples are the same, and their bucket is closed now.
  bool reopens = false;           // The destination may have the bucket that is open now.
};

// False: the rule has lost its destination.
bool apply_compaction_rule(Series& source, const Rule& rule, Change change) {
  const uint64_t seen_ms = rule.seen_from_ms(change.retained_from_ms);
  if (change.last_ms < seen_ms) return true;
  const std::optional<Sample>& newest = source.head().newest;
  const uint64_t open_ms = newest ? rule.bucket(newest->ms).start_ms : 0;
  change.first_ms = std::max(change.first_ms, seen_ms);
  // Only a bucket whose own samples have changed can have become empty.
  const uint64_t emptied_from_ms = rule.bucket(change.first_ms).start_ms, emptied_to_ms = change.last_ms;
  if (rule.aggregator == Aggregator::kTwa && !change.closes) {  // the line changes up to both neighbours
    const auto before =
        change.first_ms > 0 ? first_non_nan_sample(source, seen_ms, change.first_ms - 1, End::kHigh) : std::nullopt;
    if (before) change.first_ms = before->ms;
    if (const auto behind = first_non_nan_sample(source, change.last_ms + 1, kTimeMax, End::kLow))
      change.last_ms = behind->ms;
  }
  if (!change.reopens) {
    if (change.first_ms >= open_ms) return true;
    change.last_ms = std::min(change.last_ms, open_ms - 1);
  }
  Partner partner(source, rule.destination, Partner::Role::kDestination);
  Series* const destination = partner.get();
  if (destination == nullptr) return !source.call().ok();
  Samples results;
  if (change.first_ms < open_ms)
    results = compute_buckets(source, rule, seen_ms, change.first_ms, std::min(change.last_ms, open_ms - 1));
  const uint64_t to_ms = rule.bucket(std::min(emptied_to_ms, change.last_ms)).start_ms;
  if (source.call().ok()) replace_buckets(*destination, emptied_from_ms, to_ms, results);
  return true;
}

void apply_compaction_rules(Series& source, const Change& change) {
  for (size_t i = 0; i < source.settings().rules.size();) {
    if (apply_compaction_rule(source, source.settings().rules[i], change)) {
      ++i;
    } else {
      std::vector<Rule>& rules = source.mutable_settings().rules;
      rules.erase(rules.begin() + static_cast<ptrdiff_t>(i));
    }
  }
  source.update_next_bucket_close();
}
}  // namespace

std::string_view add_sample_and_apply_rules(Series& series, Sample sample, Policy policy) {
  const std::optional<Sample> before = series.head().newest;
  const uint64_t retained_ms = series.retained_from_ms();
  std::string_view error = series.check_timestamp_allowed(sample.ms);
  if (error.empty() && series.head().has_rules && before && sample.ms < before->ms)
    advance_rules_past_lost_samples(series, sample.ms, before->ms);
  if (error.empty()) error = series.upsert_sample(sample, policy);
  if (!error.empty() || !series.head().has_rules) return error;
  if (!before) {
    series.update_next_bucket_close();
  } else if (sample.ms <= before->ms) {
    apply_compaction_rules(series, {sample.ms, sample.ms, retained_ms});
  } else if (sample.ms >= series.head().closes_ms) {
    apply_compaction_rules(
        series, {.first_ms = before->ms, .last_ms = before->ms, .retained_from_ms = retained_ms, .closes = true});
  }
  return {};
}

void set_options_and_prune_rules(Series& series, const Options& options) {
  if (options.retention_ms != series.head().options.retention_ms) drop_rules_without_destination(series);
  series.set_options(options);
}

uint64_t delete_samples_and_apply_rules(Series& series, uint64_t from_ms, uint64_t to_ms) {
  if (to_ms >= series.head().newest.value_or(Sample()).ms) drop_rules_without_destination(series);
  const uint64_t retained_ms = series.retained_from_ms();
  const Series::Removed removed = series.remove_visible_samples(from_ms, to_ms);
  if (removed.count == 0 || !series.head().has_rules) return removed.count;
  const std::optional<Sample> newest = series.head().newest;
  const bool reopens = !newest || newest->ms < removed.last_ms;
  const uint64_t first_ms = newest ? std::min(removed.first_ms, newest->ms) : removed.first_ms;
  apply_compaction_rules(
      series, {.first_ms = first_ms, .last_ms = removed.last_ms, .retained_from_ms = retained_ms, .reopens = reopens});
  for (size_t i = 0; reopens && i < series.settings().rules.size(); ++i) {
    const uint64_t since_ms = rule_since_ms_after_tail_delete(series, series.settings().rules[i], from_ms);
    if (since_ms != series.settings().rules[i].since_ms) series.mutable_settings().rules[i].since_ms = since_ms;
  }
  return removed.count;
}

std::optional<Sample> compute_unfinished_bucket(Series& destination) {
  const std::optional<std::string>& name = destination.settings().source;
  if (!name) return std::nullopt;
  Partner partner(destination, *name, Partner::Role::kSource);
  Series* const source = partner.get();
  const std::optional<Sample> newest = source != nullptr ? source->newest_visible_sample() : std::nullopt;
  if (!newest) return std::nullopt;
  const Rule& rule = *std::ranges::find(source->settings().rules, destination.key(), &Rule::destination);
  const Samples results =
      compute_buckets(*source, rule, rule.seen_from_ms(source->retained_from_ms()), newest->ms, newest->ms);
  const std::optional<Sample>& stored = destination.head().newest;
  if (results.empty() || (stored && stored->ms >= results.front().ms)) return std::nullopt;
  return results.front().ms >= destination.visible_from_ms() ? std::optional(results.front()) : std::nullopt;
}

std::vector<Rule> rules_with_existing_destination(Series& source) {
  std::vector<Rule> rules;
  for (const Rule& rule : source.settings().rules) {
    if (Partner(source, rule.destination, Partner::Role::kDestination).get() != nullptr) rules.push_back(rule);
  }
  return rules;
}

std::optional<std::string> existing_source_key(Series& destination) {
  const std::optional<std::string>& name = destination.settings().source;
  return name && Partner(destination, *name, Partner::Role::kSource).get() != nullptr ? name : std::nullopt;
}

bool can_link_keys_by_rule(const EvalContext& ctx, std::string_view a, std::string_view b) {
  if (ctx.rows.spanned != nullptr) {
    const KeyspaceId keyspace = keyspace_storing(ctx, a);
    const bool is_whole = is_default(keyspace) ? ctx.rows.spanned->database().has_other_databases
                                               : sharding_bits(keyspace) == kWholeKeyspace;
    return keyspace == keyspace_storing(ctx, b) && !is_ordered(keyspace) &&
           (is_whole || sharding::key_slot(a) == sharding::key_slot(b));
  }
  return (!ctx.rows.across_ranges && !ctx.rows.has_all_keys) || a == b ||
         (!is_ordered(ctx.keyspace) && sharding::key_slot(a) == sharding::key_slot(b));
}

void copy_series(Series& from, Series& to, bool renames) {
  to.create_as_copy(from);
  Settings& settings = to.mutable_settings();
  settings.source = renames ? existing_source_key(from) : std::nullopt;
  settings.rules = renames ? rules_with_existing_destination(from) : std::vector<Rule>();
  if (!from.call().ok()) return;
  if ((settings.source || !settings.rules.empty()) && !can_link_keys_by_rule(from.call().ctx, from.key(), to.key()))
    return from.call().refuse(kRuleApart);
  for (const Rule& rule : settings.rules) {
    Series destination(from.call(), rule.destination, Series::Reach::kOther);
    destination.mutable_settings().source = to.key();
    destination.save();
  }
  if (!settings.source) return;
  Series source(from.call(), *settings.source, Series::Reach::kOther);
  std::vector<Rule>& rules = source.mutable_settings().rules;
  std::erase_if(rules, [&](const Rule& rule) { return rule.destination == to.key(); });
  for (Rule& rule : rules) {
    if (rule.destination == from.key()) rule.destination = to.key();
  }
  source.save();
}

}  // namespace cairn::server::series
