#include "server/commands/series/search/search.h"

#include <algorithm>
#include <array>

#include "server/commands/transaction.h"

namespace cairn::server::series {
namespace {
constexpr size_t kSelectedLabelsMax = 50;
constexpr std::array<std::string_view, 11> kOptionWords{"LATEST", "FILTER_BY_TS", "FILTER_BY_VALUE", "COUNT",
                                                        "ALIGN",  "GROUPBY",      "AGGREGATION",     "BUCKETTIMESTAMP",
                                                        "EMPTY",  "WITHLABELS",   "SELECTED_LABELS"};

bool is_option_word(std::string_view word) {
  return std::ranges::any_of(kOptionWords, [&](std::string_view option) { return equals_ignoring_case(word, option); });
}

size_t place_of_word(Argv words, std::string_view upper) {
  const auto found =
      std::ranges::find_if(words, [&](std::string_view word) { return equals_ignoring_case(word, upper); });
  return static_cast<size_t>(found - words.begin());
}

// `others` gets all words but the names behind SELECTED_LABELS.
std::string_view parse_label_options(Argv options, ReplyShape& shape, std::vector<std::string_view>& others) {
  for (size_t at = 0; at < options.size();) {
    const std::string_view word = others.emplace_back(options[at++]);
    if (equals_ignoring_case(word, "GROUPBY")) return "ERR TSDB: GROUPBY should always come after filter";
    if (equals_ignoring_case(word, "WITHLABELS")) shape.with_labels = true;
    if (!equals_ignoring_case(word, "SELECTED_LABELS")) continue;
    shape.selected_labels.clear();
    while (at < options.size() && !is_option_word(options[at])) shape.selected_labels.emplace_back(options[at++]);
    if (shape.selected_labels.empty()) return "ERR TSDB: SELECTED_LABELS should have at least 1 parameter";
    if (shape.selected_labels.size() > kSelectedLabelsMax) return "ERR TSDB: reached max size for SELECTED_LABELS";
  }
  const bool both = shape.with_labels && !shape.selected_labels.empty();
  return both ? "ERR TSDB: cannot accept WITHLABELS and SELECTED_LABELS together" : "";
}

// `words` begin with GROUPBY.
std::string_view parse_grouping(Argv words, ReplyShape& shape) {
  if (words.size() != 4 || !equals_ignoring_case(words[2], "REDUCE"))
    return "ERR TSDB: the command must end with GROUPBY label REDUCE reducer";
  const std::optional<Aggregator> reducer = aggregator_named(words[3]);
  if (!reducer || reducer == Aggregator::kFirst || reducer == Aggregator::kLast || reducer == Aggregator::kTwa)
    return "ERR TSDB: invalid reducer type";
  shape.grouping = {std::string(words[1]), *reducer};
  return {};
}

// `words` are those behind the name of TS.MGET, or all but the name of TS.MRANGE.
std::string_view parse_options_and_filters(Argv words, Search& search, ReplyShape& shape) {
  Reading& reading = search.reading;
  const bool ranges = reading.kind == Reading::Kind::kSamples;
  std::vector<std::string_view> others(words.begin(), words.begin() + (ranges ? 2 : 0));
  words = words.subspan(others.size());
  const size_t filter_at = place_of_word(words, "FILTER");
  if (filter_at == words.size()) return "ERR TSDB: missing FILTER argument";
  std::string_view error = parse_label_options(words.first(filter_at), shape, others);
  if (error.empty() && ranges) error = parse_query(others, shape.query);
  const Argv rest = words.subspan(filter_at + 1);
  const size_t group_at = ranges ? place_of_word(rest, "GROUPBY") : rest.size();
  if (error.empty()) error = parse_filters(rest.first(group_at), search.matchers);
  if (error.empty() && group_at < rest.size()) error = parse_grouping(rest.subspan(group_at), shape);

  shape.query.reverse = reading.reverse;
  if (ranges) reading.query.assign(others.begin(), others.end());
  reading.latest = place_of_word(others, "LATEST") < others.size();
  reading.all_labels = shape.with_labels && !shape.grouping;
  reading.labels = shape.grouping ? std::vector{shape.grouping->label} : shape.selected_labels;
  return error;
}

}  // namespace

std::string Reading::encode() const {
  std::string out;
  put_u8(out, static_cast<uint8_t>(kind));
  for (const bool flag : {reverse, skips_empty, latest, all_labels}) put_u8(out, flag ? 1 : 0);
  put_strings(out, query);
  put_strings(out, labels);
  return out;
}

std::optional<Reading> Reading::decode(std::string_view bytes) {
  Decoder in(bytes);
  Reading reading{static_cast<Kind>(in.u8())};
  for (bool* flag : {&reading.reverse, &reading.skips_empty, &reading.latest, &reading.all_labels})
    *flag = in.u8() != 0;
  reading.query = take_strings(in);
  reading.labels = take_strings(in);
  const bool has_times = reading.kind != Kind::kSamples || reading.query.size() >= 2;
  return in.ok() && reading.kind <= Kind::kSamples && has_times ? std::optional(std::move(reading)) : std::nullopt;
}

std::string_view parse_search(Argv argv, Search& search, ReplyShape& shape) {
  size_t bytes = 0;
  for (const std::string_view word : argv) bytes += std::max<size_t>(word.size(), 1);
  if (bytes > kSearchBytesMax) return kSearchTooLarge;
  if (equals_ignoring_case(argv[0], "TS.QUERYINDEX")) return parse_filters(argv.subspan(1), search.matchers);
  shape.kind = equals_ignoring_case(argv[0], "TS.MGET") ? Reading::Kind::kNewest : Reading::Kind::kSamples;
  search.reading.kind = shape.kind;
  search.reading.reverse = equals_ignoring_case(argv[0], "TS.MREVRANGE");
  return parse_options_and_filters(argv.subspan(1), search, shape);
}

}  // namespace cairn::server::series
