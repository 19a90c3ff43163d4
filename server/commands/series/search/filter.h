// Which series a search wants, by their labels (docs/using/time-series.md#query-by-label). Pure.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/search/terms.h"
#include "server/commands/series/access.h"

namespace re2 {
class RE2;
}  // namespace re2

namespace cairn::server::series {

inline constexpr size_t kMatchersMax = 256;
inline constexpr size_t kSearchBytesMax = size_t{256} << 10;  // The limit on all arguments of one query together.
inline constexpr std::string_view kSearchTooLarge =
    "ERR TSDB: a query takes at most 256 filters, and 262144 bytes of arguments";

// A label that a series lacks has the empty value.
struct Matcher {
  std::string label;
  std::vector<std::string> values;
  bool negated = false;
  bool pattern = false;  // The one value is an RE2 expression, which must match the whole value of the label.
};
using Matchers = std::vector<Matcher>;

// `words` are the filters of a command. Returns an error text, which is empty on success.
std::string_view parse_filters(Argv words, Matchers& matchers);
// A line of filters has blanks between them, but for those in quotes.
std::vector<std::string_view> split_filters(std::string_view line);
std::string encode(const Matchers& matchers);

// Thread safety: immutable.
class Filter {
 public:
  // Each thread keeps the last few, because a search brings its filter with every page. Null: the bytes are malformed,
  // or a pattern is.
  static std::shared_ptr<const Filter> decode_cached(std::string_view encoded);

  // Returns what matches_labels() costs for these labels, in units of a WorkBudget.
  uint64_t estimate_match_work(const Labels& labels) const;
  bool matches_labels(const Labels& labels) const;
  const search::Lookup& lookup() const { return lookup_; }  // Where the index of labels has the candidates.

 private:
  struct Test {
    Matcher matcher;  // The matcher's values are sorted.
    std::shared_ptr<const re2::RE2> pattern;
  };
  bool decode(std::string_view encoded);

  std::string encoded_;
  std::vector<Test> tests_;
  search::Lookup lookup_;
};

}  // namespace cairn::server::series
