// The commands that change one series or one rule.
#include <algorithm>
#include <cmath>

#include "base/assert.h"
#include "base/key_place.h"
#include "server/commands/series/rules.h"
#include "server/commands/series/series_commands.h"
#include "server/resp/error_texts.h"

namespace cairn::server::series {
namespace {
constexpr std::string_view kInvalidTime = "ERR TSDB: invalid timestamp";
constexpr std::string_view kInvalidValue = "ERR TSDB: invalid value";

template <class Enum, size_t kCount>
std::optional<Enum> parse_enum_ignoring_case(const std::array<std::string_view, kCount>& names, std::string_view word) {
  const auto found = std::ranges::find_if(names, [&](auto name) { return equals_ignoring_case(word, name); });
  return found == names.end() ? std::nullopt : std::optional(static_cast<Enum>(found - names.begin()));
}

// The options of TS.CREATE, and those that single commands have besides.
class OptionWords {
 public:
  // The options begin at the argument `from`.
  OptionWords(Call& call, Syntax command, size_t from)
      : call_(call), command_(command), words_(call.argv.subspan(from), option_specs_for_syntax(command)) {}

  // Returns false after answering an error.
  bool parse() {
    while (words_.next()) {
      if (const std::string_view error = option(); !error.empty()) return call_.reject_with_error(error);
    }
    return words_.error().empty() || call_.reject_with_error(tsdb_option_error(words_));
  }
  void create(Series& series) {
    Settings settings;
    apply(settings);
    series.create(options, std::move(settings));
  }
  bool names_settings() const { return chunk_size_ || labels_; }
  void apply(Settings& settings) {
    if (chunk_size_) settings.chunk_size = *chunk_size_;
    if (labels_) settings.labels = std::move(*labels_);
  }

  Options options;  // parse() overwrites only the options that the command gives.
  std::optional<Policy> on_duplicate;
  std::string_view time = "*";

 private:
  std::string_view option() {
    if (words_.is("LABELS")) return labels();
    if (words_.is("RETENTION"))
      return parse_time(words_.value(), options.retention_ms) ? "" : "ERR TSDB: Couldn't parse RETENTION";
    if (words_.is("DUPLICATE_POLICY")) return policy(options.policy);
    if (words_.is("ON_DUPLICATE")) return policy(on_duplicate.emplace());
    if (words_.is("ENCODING")) return packing(words_.value());
    if (words_.is("COMPRESSED")) return packing("COMPRESSED");
    if (words_.is("UNCOMPRESSED")) return packing("UNCOMPRESSED");
    if (words_.is("IGNORE")) {
      const bool valid =
          parse_time(words_.value(0), options.ignore_ms) && parse_sample_value(words_.value(1), options.ignore_value);
      return valid && options.ignore_value >= 0 ? "" : "ERR TSDB: IGNORE needs two numbers that are not negative";
    }
    if (words_.is("CHUNK_SIZE")) {
      uint64_t& bytes = chunk_size_.emplace();
      const bool valid = parse_time(words_.value(), bytes) && is_chunk_size(bytes);
      return valid ? "" : "ERR TSDB: CHUNK_SIZE value must be a multiple of 8 in the range [48 .. 1048576]";
    }
    CAIRN_ASSERT(words_.is("TIMESTAMP"));
    time = words_.value();
    return {};
  }

  std::string_view policy(Policy& target) const {
    const auto named = parse_enum_ignoring_case<Policy>(kPolicyNames, words_.value());
    target = named.value_or(target);
    return named ? "" : "ERR TSDB: Unknown DUPLICATE_POLICY";
  }

  std::string_view packing(std::string_view word) {
    if (command_ == Syntax::kAlter) return "ERR TSDB: the ENCODING of a series cannot be changed";
    const auto named = parse_enum_ignoring_case<Packing>(kPackingNames, word);
    options.packing = named.value_or(options.packing);
    return named ? "" : "ERR TSDB: unknown ENCODING parameter";
  }

  // The labels end at the word of an option in upper case.
  bool labels_end() const {
    if (words_.rest().empty()) return true;
    const OptionSpec* option = words_.find_option_spec(words_.rest()[0]);
    return option != nullptr && option->word == words_.rest()[0];
  }

  std::string_view labels() {
    if (labels_) return "ERR TSDB: LABELS is given twice";
    Labels& labels = labels_.emplace();
    for (size_t bytes = 0; !labels_end();) {
      if (words_.rest().size() == 1)
        return call_.ctx.rows.keep("ERR TSDB: unknown option, or a label without a value: " +
                                   quote_for_error(words_.rest()[0]));
      const std::string_view name = words_.consume_arguments(1)[0], value = words_.consume_arguments(1)[0];
      bytes += name.size() + value.size();
      if (labels.size() == kLabelsMax || bytes > kLabelsBytesMax)
        return "ERR TSDB: a series has at most 256 labels of 65536 bytes";
      if (name.empty() || value.empty() || value.find_first_of("(),") != std::string_view::npos)
        return "ERR TSDB: Couldn't parse LABELS: a label needs a name, and a value without parentheses and commas";
      if (std::ranges::count(labels, name, &Label::name) != 0) return "ERR TSDB: Couldn't parse LABELS: a name repeats";
      labels.push_back({std::string(name), std::string(value)});
    }
    return {};
  }

  Call& call_;
  const Syntax command_;
  OptionReader words_;
  std::optional<uint64_t> chunk_size_;
  std::optional<Labels> labels_;
};

// Returns an error text, which is empty on success.
std::string_view parse_sample(const Call& call, std::string_view time, std::string_view value, Sample& sample) {
  if (!parse_sample_value(value, sample.value)) return kInvalidValue;
  if (time != "*") return parse_time(time, sample.ms) ? "" : kInvalidTime;
  sample.ms = call.ctx.rows.now_ms();
  return {};
}

bool is_within_ignore_thresholds(const Series& series, Sample sample, Policy policy) {
  const Options& options = series.head().options;
  if (!options.ignores() || options.policy != Policy::kLast || policy != Policy::kLast) return false;
  const std::optional<Sample> newest = series.newest_visible_sample();
  return newest && sample.ms >= newest->ms && sample.ms - newest->ms <= options.ignore_ms &&
         std::fabs(sample.value - newest->value) <= options.ignore_value;
}

// Answers the time or the error. True: the sample was added.
bool add_sample_and_reply(Series& series, Sample sample, Policy policy) {
  Call& call = series.call();
  if (is_within_ignore_thresholds(series, sample, policy)) {
    call.count(series.newest_visible_sample().value_or(sample).ms);
    return false;
  }
  if (const std::string_view error = add_sample_and_apply_rules(series, sample, policy); !error.empty())
    return call.reject_with_error(error);
  call.count(sample.ms);
  return true;
}

// Returns false if the command must stop. A new series is stored only with its first sample.
bool find_or_create_series(Series& series, OptionWords& words) {
  if (!series.call().ok()) return false;
  if (!series.exists()) words.create(series);
  return series.found() || series.call().reject_with_error(kNotASeries);
}

void add_incremented_sample(Call& call, bool decrement) {
  OptionWords words(call, Syntax::kIncrement, 3);
  Sample sample;
  if (!words.parse()) return;
  const std::string_view error = parse_sample(call, words.time, call.argv[2], sample);
  if (!error.empty() || std::isnan(sample.value)) return call.reply.error(error.empty() ? kInvalidValue : error);
  Series series(call, call.argv[1]);
  if (!find_or_create_series(series, words)) return;
  const Sample newest = series.newest_visible_sample().value_or(Sample());
  if (sample.ms < newest.ms)
    return call.reply.error("ERR TSDB: timestamp must be equal to or higher than the maximum existing timestamp");
  if (std::isnan(newest.value)) return call.reply.error("ERR TSDB: cannot increment or decrement a NaN");
  sample.value = decrement ? newest.value - sample.value : newest.value + sample.value;
  if (!add_sample_and_reply(series, sample, Policy::kLast)) return;
  series.save();
  notify(call.ctx, kGenericEvent, decrement ? "ts.decrby" : "ts.incrby", call.argv[1]);
}

// `triples` all name this series.
void add_madd_samples(Series& series, Argv triples) {
  Call& call = series.call();
  for (; !triples.empty() && call.ok() && call.spend(2); triples = triples.subspan(3)) {
    Sample sample;
    std::string_view error = parse_sample(call, triples[1], triples[2], sample);
    if (error.empty() && !series.found()) error = series.exists() ? kNotASeries : kNoSuchSeries;
    if (!error.empty()) {
      call.reply.error(error);
    } else if (add_sample_and_reply(series, sample, series.head().options.policy)) {
      notify(call.ctx, kModuleEvent, "ts.add", series.key());
    }
  }
  series.save();
}

// The time of the alignment has no word in front, and follows the arguments of AGGREGATION.
std::string_view parse_rule_aggregation(OptionReader& options, Rule& rule) {
  const std::string_view error = parse_aggregation(options.value(0), options.value(1), rule.aggregator, rule.bucket_ms);
  const std::string_view next = options.rest().empty() ? "" : options.rest()[0];
  if (!error.empty() || next.find_first_of("+-0123456789") != 0) return error;
  return parse_time(options.consume_arguments(1)[0], rule.align_ms) ? "" : "ERR TSDB: Couldn't parse alignTimestamp";
}

// Returns an error text, which is empty on success. Without SINCE, the rule's `since_ms` is above every time.
std::string parse_rule(const Call& call, Rule& rule) {
  OptionReader options(call.argv.subspan(3), option_specs_for_syntax(Syntax::kRule));
  rule.since_ms = UINT64_MAX;
  bool aggregates = false;
  while (options.next()) {
    if (options.is("SINCE") && !parse_time(options.value(), rule.since_ms)) return "ERR TSDB: Couldn't parse SINCE";
    if (!options.is("AGGREGATION")) continue;
    aggregates = true;
    if (const std::string_view error = parse_rule_aggregation(options, rule); !error.empty()) return std::string(error);
  }
  if (!options.error().empty()) return tsdb_option_error(options);
  if (!aggregates) return "ERR TSDB: Couldn't parse AGGREGATION";
  if (call.argv[1] == call.argv[2]) return "ERR TSDB: the source key and destination key should be different";
  // A range of such a keyspace may be split between any two keys.
  if (is_ordered(call.ctx.keyspace)) return "ERR TSDB: an ordered keyspace has no rules";
  rule.destination = call.argv[2];
  return {};
}
}  // namespace

void run_create(Call& call) {
  OptionWords words(call, Syntax::kCreate, 2);
  if (!words.parse()) return;
  Series series(call, call.argv[1]);
  if (!call.ok()) return;
  if (series.exists()) return call.reply.error("ERR TSDB: key already exists");
  words.create(series);
  series.save();
  notify(call.ctx, kModuleEvent, "ts.create", call.argv[1]);
  call.reply.ok();
}

void run_alter(Call& call) {
  Series series(call, call.argv[1]);
  OptionWords words(call, Syntax::kAlter, 2);
  words.options = series.head().options;
  if (!call.ok() || !words.parse() || !series.usable()) return;
  set_options_and_prune_rules(series, words.options);
  if (words.names_settings()) words.apply(series.mutable_settings());
  series.save();
  notify(call.ctx, kModuleEvent, "ts.alter", call.argv[1]);
  call.reply.ok();
}

void run_add(Call& call) {
  Sample sample;
  if (const auto error = parse_sample(call, call.argv[2], call.argv[3], sample); !error.empty())
    return call.reply.error(error);
  OptionWords words(call, Syntax::kAdd, 4);
  if (!words.parse()) return;
  Series series(call, call.argv[1]);
  if (!find_or_create_series(series, words) ||
      !add_sample_and_reply(series, sample, words.on_duplicate.value_or(series.head().options.policy)))
    return;
  series.save();
  notify(call.ctx, kModuleEvent, "ts.add", call.argv[1]);
}

// Continues after missing rows, so that the rows of all keys are fetched together.
void run_madd(Call& call) {
  Argv rest = call.argv.subspan(1);
  if (rest.size() % 3 != 0) return call.reply.error("ERR wrong number of arguments for 'ts.madd' command");
  call.reply.array(rest.size() / 3);
  while (!rest.empty() && call.spend(WorkBudget::kRow)) {
    size_t words = 3;
    while (words < rest.size() && rest[words] == rest[0]) words += 3;
    Series series(call, rest[0]);
    add_madd_samples(series, rest.first(words));
    rest = rest.subspan(words);
  }
}

void run_incrby(Call& call) { add_incremented_sample(call, false); }
void run_decrby(Call& call) { add_incremented_sample(call, true); }

void run_del(Call& call) {
  uint64_t from_ms = 0, to_ms = 0;
  if (!parse_time_range_bound(call.argv[2], from_ms)) return call.reply.error(kWrongFrom);
  if (!parse_time_range_bound(call.argv[3], to_ms)) return call.reply.error(kWrongTo);
  Series series(call, call.argv[1]);
  if (!series.usable()) return;
  call.count(delete_samples_and_apply_rules(series, from_ms, to_ms));
  series.save();
  notify(call.ctx, kModuleEvent, "ts.del", call.argv[1]);
}

void run_createrule(Call& call) {
  if (!can_link_keys_by_rule(call.ctx, call.argv[1], call.argv[2])) return call.reply.error(kRuleApart);
  Rule rule;
  if (const std::string error = parse_rule(call, rule); !error.empty()) return call.reply.error(error);
  Series source(call, call.argv[1]), destination(call, call.argv[2]);
  if (!source.usable() || !destination.usable()) return;
  if (existing_source_key(source)) return call.reply.error("ERR TSDB: the source key already has a source rule");
  if (!rules_with_existing_destination(destination).empty())
    return call.reply.error("ERR TSDB: the destination key already has a dst rule");
  if (existing_source_key(destination)) return call.reply.error(kHasSourceRule);
  std::vector<Rule> rules = rules_with_existing_destination(source);
  if (rules.size() == kRulesMax) return call.reply.error("ERR TSDB: a series has at most 64 rules");
  const std::optional<Sample>& newest = source.head().newest;
  const uint64_t next_ms = newest ? newest->ms + 1 : 0;
  rule.since_ms = std::min(rule.since_ms, next_ms);
  // The source may have lost the samples that RETENTION hides, as after a restore. A closed bucket is left alone then.
  const uint64_t retained_ms = source.retained_from_ms(), cut_end_ms = rule.bucket(retained_ms).end_ms;
  if (rule.is_cut_at(retained_ms) && cut_end_ms < next_ms) rule.since_ms = cut_end_ms;
  rules.push_back(std::move(rule));
  source.mutable_settings().rules = std::move(rules);
  source.mutable_settings().source.reset();
  destination.mutable_settings().rules.clear();
  destination.mutable_settings().source = source.key();
  source.save();
  destination.save();
  notify(call.ctx, kModuleEvent, "ts.createrule:src", call.argv[1]);
  notify(call.ctx, kModuleEvent, "ts.createrule:dest", call.argv[2]);
  call.reply.ok();
}

void run_deleterule(Call& call) {
  Series source(call, call.argv[1]), destination(call, call.argv[2]);
  if (!source.usable() || !destination.usable()) return;
  const auto leads_there = [&](const Rule& rule) { return rule.destination == destination.key(); };
  if (std::erase_if(source.mutable_settings().rules, leads_there) == 0 || destination.settings().source != source.key())
    return call.reply.error("ERR TSDB: compaction rule does not exist");
  destination.mutable_settings().source.reset();
  source.save();
  destination.save();
  notify(call.ctx, kModuleEvent, "ts.deleterule:src", call.argv[1]);
  notify(call.ctx, kModuleEvent, "ts.deleterule:dest", call.argv[2]);
  call.reply.ok();
}

}  // namespace cairn::server::series
