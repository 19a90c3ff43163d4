#include "server/commands/series/query.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>

#include "base/text.h"

namespace cairn::server::series {
namespace {
constexpr size_t kFilterTimesMax = 128;

class QueryParser {
 public:
  QueryParser(Argv words, Query& query) : words_(words), query_(query) {}

  std::string_view parse() {
    if (!parse_bound(take(), query_.from_ms)) return kWrongFrom;
    if (!parse_bound(take(), query_.to_ms)) return kWrongTo;
    while (!words_.empty()) {
      if (const std::string_view error = option(take()); !error.empty()) return error;
    }
    if (needs_buckets_ && !query_.aggregator) return "ERR TSDB: ALIGN, BUCKETTIMESTAMP and EMPTY need AGGREGATION";
    return {};
  }

 private:
  std::string_view take() {
    const std::string_view word = words_.empty() ? "" : words_.front();
    words_ = words_.subspan(words_.empty() ? 0 : 1);
    return word;
  }
  static bool means_start(std::string_view word) { return word == "-" || equals_ignoring_case(word, "START"); }
  static bool means_end(std::string_view word) { return word == "+" || equals_ignoring_case(word, "END"); }

  std::string_view option(std::string_view word) {
    const auto is = [&](std::string_view name) { return equals_ignoring_case(word, name); };
    needs_buckets_ = needs_buckets_ || is("ALIGN") || is("BUCKETTIMESTAMP") || is("EMPTY");
    query_.latest = query_.latest || is("LATEST");
    query_.empty = query_.empty || is("EMPTY");
    if (is("FILTER_BY_TS")) return times();
    if (is("FILTER_BY_VALUE")) return values();
    if (is("ALIGN")) return align(take());
    if (is("BUCKETTIMESTAMP")) return stamp(take());
    if (is("AGGREGATION")) {
      const std::array both{take(), take()};
      return parse_aggregation(both, query_.aggregator.emplace(), query_.bucket_ms);
    }
    if (is("COUNT") && (!parse_time(take(), query_.count) || query_.count == 0)) return "ERR TSDB: Invalid COUNT value";
    return {};
  }

  std::string_view times() {
    std::vector<uint64_t>& times = query_.only_times.emplace();
    for (uint64_t ms = 0; !words_.empty() && parse_time(words_.front(), ms); take()) {
      if (times.size() == kFilterTimesMax) return "ERR TSDB: FILTER_BY_TS takes at most 128 timestamps";
      times.push_back(ms);
    }
    std::ranges::sort(times);
    return times.empty() ? "ERR TSDB: FILTER_BY_TS one or more arguments are missing" : "";
  }

  std::string_view values() {
    auto& [low, high] = query_.only_values.emplace();
    const bool valid = parse_value(take(), low) && parse_value(take(), high) && !std::isnan(low) && !std::isnan(high);
    return valid ? "" : "ERR TSDB: FILTER_BY_VALUE needs two numbers";
  }

  std::string_view align(std::string_view word) {
    query_.align_ms = means_start(word) ? query_.from_ms : query_.to_ms;
    const bool valid = means_start(word) || means_end(word) || parse_time(word, query_.align_ms);
    return valid ? "" : "ERR TSDB: unknown ALIGN parameter";
  }

  std::string_view stamp(std::string_view word) {
    if (means_start(word) || equals_ignoring_case(word, "LOW")) {
      query_.stamp = Query::Stamp::kStart;
    } else if (means_end(word) || equals_ignoring_case(word, "HIGH")) {
      query_.stamp = Query::Stamp::kEnd;
    } else if (word == "~" || equals_ignoring_case(word, "MID")) {
      query_.stamp = Query::Stamp::kMiddle;
    } else {
      return "ERR TSDB: unknown BUCKETTIMESTAMP parameter";
    }
    return {};
  }

  Argv words_;
  Query& query_;
  bool needs_buckets_ = false;
};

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

bool parse_value(std::string_view text, double& value) {
  if (text.starts_with('+') && !text.starts_with("+-")) text.remove_prefix(1);
  return parse_whole_text(text, value);
}

bool parse_bound(std::string_view text, uint64_t& ms) {
  ms = text == "+" ? kTimeMax : 0;
  return text == "-" || text == "+" || parse_time(text, ms);
}

std::string_view parse_aggregation(Argv words, Aggregator& aggregator, uint64_t& bucket_ms) {
  const std::optional<Aggregator> named = aggregator_named(words[0]);
  if (!named) return "ERR TSDB: Unknown aggregation type";
  aggregator = *named;
  return parse_time(words[1], bucket_ms) && bucket_ms > 0 ? "" : "ERR TSDB: bucketDuration must be greater than zero";
}

std::string_view parse_query(Argv words, Query& query) { return QueryParser(words, query).parse(); }

void write_value(RespWriter& reply, double value) {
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

}  // namespace cairn::server::series
