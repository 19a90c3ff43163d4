#include "server/commands/series/option_table.h"

#include <array>
#include <vector>

namespace cairn::server::series {
namespace {

constexpr unsigned bit_of(Syntax syntax) { return 1U << static_cast<unsigned>(syntax); }
constexpr unsigned kOfWrites =
    bit_of(Syntax::kCreate) | bit_of(Syntax::kAlter) | bit_of(Syntax::kAdd) | bit_of(Syntax::kIncrement);
constexpr unsigned kOfRanges = bit_of(Syntax::kRange) | bit_of(Syntax::kMultiRange);
constexpr unsigned kOfSearches = bit_of(Syntax::kMultiGet) | bit_of(Syntax::kMultiRange);

struct SeriesOption {
  OptionSpec spec;
  unsigned syntaxes = 0;  // A bit is set for each Syntax that has the option.
};

// LABELS, FILTER_BY_TS, SELECTED_LABELS and FILTER have lists, which their parsers take.
constexpr auto kSeriesOptions = std::to_array<SeriesOption>({
    {{"LABELS"}, kOfWrites},
    {{"RETENTION", 1}, kOfWrites},
    {{"DUPLICATE_POLICY", 1}, kOfWrites},
    {{"ENCODING", 1}, kOfWrites},
    {{"COMPRESSED"}, kOfWrites},
    {{"UNCOMPRESSED"}, kOfWrites},
    {{"CHUNK_SIZE", 1}, kOfWrites},
    {{"IGNORE", 2}, kOfWrites},
    {{"ON_DUPLICATE", 1}, bit_of(Syntax::kAdd)},
    {{"TIMESTAMP", 1}, bit_of(Syntax::kIncrement)},
    {{"AGGREGATION", 2}, kOfRanges | bit_of(Syntax::kRule)},
    {{"SINCE", 1}, bit_of(Syntax::kRule)},
    {{"DEBUG"}, bit_of(Syntax::kInfo)},
    {{"BLOCKS"}, bit_of(Syntax::kInfo)},
    {{"LATEST"}, kOfRanges | kOfSearches | bit_of(Syntax::kGet)},
    {{"FILTER_BY_TS"}, kOfRanges},
    {{"FILTER_BY_VALUE", 2}, kOfRanges},
    {{"COUNT", 1}, kOfRanges},
    {{"ALIGN", 1}, kOfRanges},
    {{"BUCKETTIMESTAMP", 1}, kOfRanges},
    {{"EMPTY"}, kOfRanges},
    {{"WITHLABELS"}, kOfSearches},
    {{"SELECTED_LABELS"}, kOfSearches},
    {{"FILTER"}, kOfSearches},
    {{"EXCLUDEEMPTY"}, bit_of(Syntax::kMultiRange)},
    {{"GROUPBY", 3}, bit_of(Syntax::kMultiRange)},
});

}  // namespace

std::span<const OptionSpec> option_specs_for_syntax(Syntax syntax) {
  static const auto kBySyntax = [] {
    std::array<std::vector<OptionSpec>, static_cast<size_t>(Syntax::kMultiRange) + 1> tables;
    for (size_t number = 0; number < tables.size(); ++number) {
      for (const SeriesOption& option : kSeriesOptions) {
        if ((option.syntaxes & bit_of(static_cast<Syntax>(number))) != 0) tables.at(number).push_back(option.spec);
      }
    }
    return tables;
  }();
  return kBySyntax.at(static_cast<size_t>(syntax));
}

std::string tsdb_option_error(const OptionReader& options) {
  return options.error().empty() ? "" : "ERR TSDB: " + options.error();
}

}  // namespace cairn::server::series
