#include "server/commands/series/search/filter.h"

#include <re2/re2.h>

#include <algorithm>

#include "base/codec.h"
#include "server/commands/index/index_rows.h"
#include "server/commands/index/stored_document.h"

namespace cairn::server::series {
namespace {
constexpr std::string_view kBadFilter = "ERR TSDB: failed parsing labels";
constexpr std::string_view kNoMatcher = "ERR TSDB: please provide at least one matcher";
constexpr size_t kFiltersKept = 8;
constexpr int64_t kPatternMemoryMax = int64_t{2} << 20;
// The limit on all patterns of a filter together, because they are compiled on an event loop.
constexpr int kInstructionsMax = 100'000;
constexpr uint64_t kPatternStepsOfUnit = 256;  // bytes of a value times instructions of a pattern

bool is_quote(char c) { return c == '"' || c == '\''; }

// Consumes a value from the front of `text`. An unquoted value ends at any byte of `ends`. Returns nothing if a quote
// is not closed.
std::optional<std::string_view> consume_label_value(std::string_view& text, std::string_view ends) {
  const bool quoted = !text.empty() && is_quote(text.front());
  const size_t end = quoted ? text.find(text.front(), 1) : std::min(text.find_first_of(ends), text.size());
  if (end == std::string_view::npos) return std::nullopt;
  const std::string_view value = quoted ? text.substr(1, end - 1) : text.substr(0, end);
  text.remove_prefix(quoted ? end + 1 : end);
  return value;
}

bool parse_label_value_list(std::string_view text, std::vector<std::string>& values) {
  if (!text.starts_with('(')) {
    const auto value = consume_label_value(text, "");
    if (value) values.emplace_back(*value);
    return value && text.empty();
  }
  if (text == "()") return true;
  do {
    text.remove_prefix(1);
    const auto value = consume_label_value(text, ",)");
    if (!value || value->empty()) return false;
    values.emplace_back(*value);
  } while (text.starts_with(','));
  return text == ")";
}

bool parse_filter(std::string_view word, Matcher& matcher) {
  const size_t equals = word.find('=');
  if (equals == std::string_view::npos) return false;
  matcher.negated = word.substr(0, equals).ends_with('!');
  matcher.label = word.substr(0, matcher.negated ? equals - 1 : equals);
  return !matcher.label.empty() && parse_label_value_list(word.substr(equals + 1), matcher.values);
}

bool needs_label_present(const Matcher& matcher) {
  return !matcher.negated && std::ranges::none_of(matcher.values, &std::string::empty);
}

const std::string& label_value_or_empty(const Matcher& matcher, const Labels& labels) {
  static const std::string kAbsent;
  const auto label = std::ranges::find(labels, matcher.label, &Label::name);
  return label == labels.end() ? kAbsent : label->value;
}

std::shared_ptr<const RE2> compile_label_regex(const std::string& text) {
  RE2::Options options;
  options.set_log_errors(false);
  options.set_max_mem(kPatternMemoryMax);
  options.set_dot_nl(true);
  options.set_never_capture(true);
  auto pattern = std::make_shared<const RE2>(text, options);
  return pattern->ok() ? pattern : nullptr;
}
}  // namespace

std::string_view parse_filters(Argv words, Matchers& matchers) {
  if (words.size() > kMatchersMax) return kSearchTooLarge;
  for (const std::string_view word : words) {
    if (!parse_filter(word, matchers.emplace_back())) return kBadFilter;
  }
  return std::ranges::any_of(matchers, needs_label_present) ? "" : kNoMatcher;
}

std::vector<std::string_view> split_filters(std::string_view line) {
  std::vector<std::string_view> words;
  size_t start = 0;
  for (size_t at = 0; at <= line.size(); ++at) {
    if (at == line.size() || line[at] == ' ') {
      if (at > start) words.push_back(line.substr(start, at - start));
      start = at + 1;
    } else if (at > 0 && is_quote(line[at]) && std::string_view("=(,").contains(line[at - 1])) {
      at = std::min(line.find(line[at], at + 1), line.size() - 1);
    }
  }
  return words;
}

std::string encode(const Matchers& matchers) {
  std::string out;
  for (const Matcher& matcher : matchers) {
    put_bytes(out, matcher.label);
    put_u8(out, matcher.negated ? 1 : 0);
    put_u8(out, matcher.pattern ? 1 : 0);
    put_varint(out, matcher.values.size());
    for (const std::string& value : matcher.values) put_bytes(out, value);
  }
  return out;
}

bool Filter::decode(std::string_view encoded) {
  encoded_ = encoded;
  Decoder in(encoded);
  int instructions = 0;
  while (!in.at_end()) {
    auto& [matcher, pattern] = tests_.emplace_back();
    matcher.label = in.bytes();
    matcher.negated = in.u8() != 0;
    matcher.pattern = in.u8() != 0;
    for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) matcher.values.emplace_back(in.bytes());
    std::ranges::sort(matcher.values);
    if (matcher.pattern && matcher.values.size() == 1) pattern = compile_label_regex(matcher.values[0]);
    if (pattern != nullptr) instructions += pattern->ProgramSize();
    if ((matcher.pattern && pattern == nullptr) || instructions > kInstructionsMax) return false;
  }
  // Tests without a regular expression are cheaper, so they run first.
  std::ranges::stable_partition(tests_, [](const Test& test) { return test.pattern == nullptr; });
  using Kind = search::Lookup::Kind;
  search::Lookup each{Kind::kEach};
  for (const auto& [matcher, pattern] : tests_) {
    if (matcher.negated || matcher.pattern || matcher.values.empty() || matcher.values.front().empty()) continue;
    search::Lookup& either = each.parts.emplace_back(search::Lookup{Kind::kEither});
    for (const std::string& value : matcher.values)
      either.parts.push_back({Kind::kTerm, indexing::label_term(matcher.label, value)});
    either.parts.push_back({Kind::kTerm, std::string(indexing::kLeftOutTerm)});
  }
  if (!each.parts.empty()) lookup_ = std::move(each);
  return in.ok();
}

std::shared_ptr<const Filter> Filter::decode_cached(std::string_view encoded) {
  thread_local std::vector<std::shared_ptr<const Filter>> kept;  // The most recent one is last.
  const auto known = std::ranges::find_if(kept, [&](const auto& filter) { return filter->encoded_ == encoded; });
  if (known != kept.end()) {
    std::rotate(known, known + 1, kept.end());
    return kept.back();
  }
  auto filter = std::make_shared<Filter>();
  if (!filter->decode(encoded)) return nullptr;
  if (kept.size() == kFiltersKept) kept.erase(kept.begin());
  return kept.emplace_back(std::move(filter));
}

uint64_t Filter::estimate_match_work(const Labels& labels) const {
  uint64_t units = tests_.size();
  for (const auto& [matcher, pattern] : tests_) {
    if (pattern == nullptr) continue;
    units += label_value_or_empty(matcher, labels).size() * static_cast<uint64_t>(pattern->ProgramSize()) /
             kPatternStepsOfUnit;
  }
  return units;
}

bool Filter::matches_labels(const Labels& labels) const {
  return std::ranges::all_of(tests_, [&](const Test& test) {
    const std::string& value = label_value_or_empty(test.matcher, labels);
    if (test.pattern == nullptr) return std::ranges::binary_search(test.matcher.values, value) != test.matcher.negated;
    return RE2::FullMatch(value, *test.pattern) != test.matcher.negated;
  });
}

}  // namespace cairn::server::series
