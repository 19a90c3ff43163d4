#include "server/commands/series/query.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>

#include "base/text.h"

namespace cairn::server::series {
namespace {
constexpr size_t kFilterTimesMax = 128;

bool is_start_keyword(std::string_view word) { return word == "-" || equals_ignoring_case(word, "START"); }
bool is_end_keyword(std::string_view word) { return word == "+" || equals_ignoring_case(word, "END"); }

// A reply of a million samples is made of these, so each is put together on the stack.
class SampleText {
 public:
  std::string_view view() const { return {bytes_.data(), size_}; }
  void add(std::string_view text) { size_ += text.copy(&bytes_.at(size_), text.size()); }
  template <class... Arguments>
  void add_number(Arguments... arguments) {
    size_ = static_cast<size_t>(std::to_chars(&bytes_.at(size_), &bytes_.back(), arguments...).ptr - bytes_.data());
  }

  void add_value(double value, int proto) {
    constexpr double kPlainMin = 1e-6, kPlainEnd = 1e16;
    const bool typed = proto == 3;
    const double size = std::fabs(value);
    add(typed ? "," : "+");
    if (std::isnan(value)) {
      add(typed ? "nan" : "NaN");
    } else if (std::isinf(value)) {
      add(value < 0 ? "-" : "");
      add(typed ? "inf" : "Infinity");
    } else if (size >= kPlainEnd || (size < kPlainMin && size != 0)) {
      add_with_exponent(value);
    } else if (const auto whole = static_cast<int64_t>(value); whole != 0 && static_cast<double>(whole) == value) {
      add_number(whole);
    } else {
      add_number(value, std::chars_format::fixed);
    }
    add("\r\n");
  }

 private:
  // The exponent has no plus and no leading zero: 1E16, 2.5E-7.
  void add_with_exponent(double value) {
    add_number(value, std::chars_format::scientific);
    const size_t mark = view().rfind('e');
    int exponent = 0;
    for (const char digit : view().substr(mark + 2)) exponent = 10 * exponent + (digit - '0');
    if (view()[mark + 1] == '-') exponent = -exponent;
    size_ = mark;
    add("E");
    add_number(exponent);
  }

  std::array<char, 72> bytes_{};
  size_t size_ = 0;
};

}  // namespace

bool parse_time(std::string_view text, uint64_t& ms) { return parse_whole_text(text, ms) && ms <= kTimeMax; }

bool parse_sample_value(std::string_view text, double& value) {
  if (text.starts_with('+') && !text.starts_with("+-")) text.remove_prefix(1);
  return parse_whole_text(text, value);
}

bool parse_time_range_bound(std::string_view text, uint64_t& ms) {
  ms = text == "+" ? kTimeMax : 0;
  return text == "-" || text == "+" || parse_time(text, ms);
}

std::string_view parse_aggregation(std::string_view name, std::string_view duration, Aggregator& aggregator,
                                   uint64_t& bucket_ms) {
  const std::optional<Aggregator> named = parse_aggregator_name(name);
  if (!named) return "ERR TSDB: Unknown aggregation type";
  aggregator = *named;
  return parse_time(duration, bucket_ms) && bucket_ms > 0 ? "" : "ERR TSDB: bucketDuration must be greater than zero";
}

std::string_view QueryParser::parse_time_bounds(std::string_view from, std::string_view to) {
  if (!parse_time_range_bound(from, query_.from_ms)) return kWrongFrom;
  return parse_time_range_bound(to, query_.to_ms) ? "" : kWrongTo;
}

std::string_view QueryParser::parse_option(OptionReader& options) {
  needs_buckets_ = needs_buckets_ || options.is("ALIGN") || options.is("BUCKETTIMESTAMP") || options.is("EMPTY");
  query_.latest = query_.latest || options.is("LATEST");
  query_.empty = query_.empty || options.is("EMPTY");
  if (options.is("FILTER_BY_TS")) return parse_timestamp_filter(options);
  if (options.is("ALIGN")) return parse_alignment(options.value());
  if (options.is("BUCKETTIMESTAMP")) return parse_bucket_timestamp(options.value());
  if (options.is("AGGREGATION")) return parse_aggregators(options.value(0), options.value(1));
  if (options.is("COUNT") && (!parse_time(options.value(), query_.count) || query_.count == 0))
    return "ERR TSDB: Invalid COUNT value";
  if (!options.is("FILTER_BY_VALUE")) return {};
  auto& [low, high] = query_.only_values.emplace();
  const bool valid = parse_sample_value(options.value(0), low) && parse_sample_value(options.value(1), high);
  return valid && !std::isnan(low) && !std::isnan(high) ? "" : "ERR TSDB: FILTER_BY_VALUE needs two numbers";
}

std::string_view QueryParser::check_required_aggregation() const {
  return needs_buckets_ && query_.aggregators.empty() ? "ERR TSDB: ALIGN, BUCKETTIMESTAMP and EMPTY need AGGREGATION"
                                                      : "";
}

std::string_view QueryParser::parse_timestamp_filter(OptionReader& options) {
  std::vector<uint64_t>& times = query_.only_times.emplace();
  for (uint64_t ms = 0; !options.rest().empty() && parse_time(options.rest()[0], ms); options.consume_arguments(1)) {
    if (times.size() == kFilterTimesMax) return "ERR TSDB: FILTER_BY_TS takes at most 128 timestamps";
    times.push_back(ms);
  }
  std::ranges::sort(times);
  return times.empty() ? "ERR TSDB: FILTER_BY_TS one or more arguments are missing" : "";
}

std::string_view QueryParser::parse_aggregators(std::string_view names, std::string_view duration) {
  query_.aggregators.clear();
  for (size_t at = 0; at <= names.size();) {
    if (query_.aggregators.size() == kAggregatorsMax) return "ERR TSDB: a query takes at most 16 aggregators";
    const size_t end = std::min(names.find(',', at), names.size());
    const std::string_view error =
        parse_aggregation(names.substr(at, end - at), duration, query_.aggregators.emplace_back(), query_.bucket_ms);
    if (!error.empty()) return error;
    at = end + 1;
  }
  return {};
}

std::string_view QueryParser::parse_alignment(std::string_view word) {
  query_.align_ms = is_start_keyword(word) ? query_.from_ms : query_.to_ms;
  const bool valid = is_start_keyword(word) || is_end_keyword(word) || parse_time(word, query_.align_ms);
  return valid ? "" : "ERR TSDB: unknown ALIGN parameter";
}

std::string_view QueryParser::parse_bucket_timestamp(std::string_view word) {
  if (is_start_keyword(word) || equals_ignoring_case(word, "LOW")) {
    query_.stamp = Query::Stamp::kStart;
  } else if (is_end_keyword(word) || equals_ignoring_case(word, "HIGH")) {
    query_.stamp = Query::Stamp::kEnd;
  } else if (word == "~" || equals_ignoring_case(word, "MID")) {
    query_.stamp = Query::Stamp::kMiddle;
  } else {
    return "ERR TSDB: unknown BUCKETTIMESTAMP parameter";
  }
  return {};
}

std::string parse_query(Argv words, Query& query) {
  QueryParser parser(query);
  OptionReader options(words.subspan(2), option_specs_for_syntax(Syntax::kRange));
  std::string_view error = parser.parse_time_bounds(words[0], words[1]);
  while (error.empty() && options.next()) error = parser.parse_option(options);
  if (!options.error().empty()) return tsdb_option_error(options);
  return std::string(error.empty() ? parser.check_required_aggregation() : error);
}

void write_sample_value(RespWriter& reply, double value) {
  SampleText text;
  text.add_value(value, reply.proto());
  reply.raw(text.view());
}

void write_sample(RespWriter& reply, Sample sample) {
  SampleText text;
  text.add("*2\r\n:");
  text.add_number(sample.ms);
  text.add("\r\n");
  text.add_value(sample.value, reply.proto());
  reply.raw(text.view());
}

void write_results(RespWriter& reply, const Query& query, std::span<const Sample> results) {
  const size_t values = query.values_per_result();
  for (size_t at = 0; at + values <= results.size() && reply.has_room(0); at += values) {
    if (values == 1) {
      write_sample(reply, results[at]);
      continue;
    }
    reply.array(1 + values);
    reply.integer(static_cast<int64_t>(results[at].ms));
    for (const Sample& sample : results.subspan(at, values)) write_sample_value(reply, sample.value);
  }
}

}  // namespace cairn::server::series
