#include "server/commands/series/search/search.h"

#include <algorithm>

#include "base/fields.h"
#include "server/commands/transaction.h"

namespace cairn::server::series {
namespace {
constexpr size_t kSelectedLabelsMax = 50;

// Parses the words behind the name of TS.MGET, TS.MRANGE or TS.MREVRANGE. Each function returns an error, or nothing.
class SeriesSearchParser {
 public:
  SeriesSearchParser(Argv words, Search& search, ReplyShape& shape)
      : search_(search),
        shape_(shape),
        bounds_(words.first(search.reading.kind == Reading::Kind::kSamples ? 2 : 0)),
        options_(words.subspan(bounds_.size()),
                 option_specs_for_syntax(bounds_.empty() ? Syntax::kMultiGet : Syntax::kMultiRange)),
        query_(shape.query) {}

  std::string parse() {
    search_.reading.query.assign(bounds_.begin(), bounds_.end());
    std::string error(bounds_.empty() ? "" : query_.parse_time_bounds(bounds_[0], bounds_[1]));
    for (Argv before = options_.rest(); error.empty() && options_.next(); before = options_.rest())
      error = take_option(before);
    if (error.empty()) error = tsdb_option_error(options_);
    return error.empty() ? std::string(finish()) : error;
  }

 private:
  // `words` begin with the option.
  std::string take_option(Argv words) {
    if (options_.is("GROUPBY")) return take_grouping();
    if (options_.is("FILTER")) {
      take_filters();
    } else if (options_.is("SELECTED_LABELS")) {
      return std::string(take_selected_labels());
    } else if (options_.is("WITHLABELS")) {
      shape_.with_labels = true;
    } else if (options_.is("EXCLUDEEMPTY")) {
      search_.reading.skips_empty = true;
    } else {
      const std::string_view error = query_.parse_option(options_);
      const Argv taken = words.first(words.size() - options_.rest().size());
      if (!bounds_.empty()) search_.reading.query.insert(search_.reading.query.end(), taken.begin(), taken.end());
      return std::string(error);
    }
    return {};
  }

  // Every filter has an equals sign, and no option has one.
  void take_filters() {
    has_filter_ = true;
    while (!options_.rest().empty() && options_.rest()[0].contains('='))
      filters_.push_back(options_.consume_arguments(1)[0]);
  }

  std::string_view take_selected_labels() {
    shape_.selected_labels.clear();
    while (!options_.rest().empty() && options_.find_option_spec(options_.rest()[0]) == nullptr)
      shape_.selected_labels.emplace_back(options_.consume_arguments(1)[0]);
    if (shape_.selected_labels.empty()) return "ERR TSDB: SELECTED_LABELS should have at least 1 parameter";
    return shape_.selected_labels.size() > kSelectedLabelsMax ? "ERR TSDB: reached max size for SELECTED_LABELS" : "";
  }

  std::string take_grouping() {
    if (!has_filter_) return "ERR TSDB: GROUPBY should always come after filter";
    if (!equals_ignoring_case(options_.value(1), "REDUCE"))
      return "ERR TSDB: GROUPBY label needs REDUCE behind it, and not " + quote_for_error(options_.value(1));
    const std::optional<Aggregator> reducer = parse_aggregator_name(options_.value(2));
    if (!reducer || reducer == Aggregator::kFirst || reducer == Aggregator::kLast || reducer == Aggregator::kTwa)
      return "ERR TSDB: invalid reducer type";
    shape_.grouping = {std::string(options_.value(0)), *reducer};
    return {};
  }

  std::string_view finish() {
    if (!has_filter_) return "ERR TSDB: missing FILTER argument";
    if (shape_.with_labels && !shape_.selected_labels.empty())
      return "ERR TSDB: cannot accept WITHLABELS and SELECTED_LABELS together";
    if (shape_.grouping && shape_.query.aggregators.size() > 1) return "ERR TSDB: GROUPBY takes only one aggregator";
    Reading& reading = search_.reading;
    shape_.query.reverse = reading.reverse;
    reading.latest = shape_.query.latest;
    reading.all_labels = shape_.with_labels && !shape_.grouping;
    reading.labels = shape_.grouping ? std::vector{shape_.grouping->label} : shape_.selected_labels;
    const std::string_view error = query_.check_required_aggregation();
    return error.empty() ? parse_filters(filters_, search_.matchers) : error;
  }

  Search& search_;
  ReplyShape& shape_;
  const Argv bounds_;  // from and to; TS.MGET has none.
  OptionReader options_;
  QueryParser query_;
  std::vector<std::string_view> filters_;
  bool has_filter_ = false;
};

}  // namespace

void fields(auto& io, Reading& r) {
  io(as_fixed(r.kind), as_fixed(r.reverse), as_fixed(r.skips_empty), as_fixed(r.latest), as_fixed(r.all_labels),
     r.query, r.labels);
  io.require(r.kind == Reading::Kind::kSamples ? r.query.size() >= 2 : r.kind < Reading::Kind::kSamples);
  io.ignore_rest();
}
std::string Reading::encode() const { return to_bytes(*this); }
std::optional<Reading> Reading::decode(std::string_view bytes) { return from_bytes<Reading>(bytes); }

std::string parse_multi_series_command(Argv argv, Search& search, ReplyShape& shape) {
  size_t bytes = 0;
  for (const std::string_view word : argv) bytes += std::max<size_t>(word.size(), 1);
  if (bytes > kSearchBytesMax) return std::string(kSearchTooLarge);
  if (equals_ignoring_case(argv[0], "TS.QUERYINDEX"))
    return std::string(parse_filters(argv.subspan(1), search.matchers));
  shape.kind = equals_ignoring_case(argv[0], "TS.MGET") ? Reading::Kind::kNewest : Reading::Kind::kSamples;
  search.reading.kind = shape.kind;
  search.reading.reverse = equals_ignoring_case(argv[0], "TS.MREVRANGE");
  return SeriesSearchParser(argv.subspan(1), search, shape).parse();
}

}  // namespace cairn::server::series
