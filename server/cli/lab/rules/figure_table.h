// Figures of a benchmark as text. Pure.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::server {

struct FigureColumn {
  std::string_view field, heading;
  int digits = 0;  // The number of digits behind the decimal point.
};

// An aligned table that is Markdown too. `rows` is an array of objects. A column that no row has is left out, and so
// is a row that has no number. Empty: nothing is left.
std::string render_markdown_figure_table(const nlohmann::json& rows, std::span<const FigureColumn> columns);

// The value that `share` of `values` do not exceed, interpolated between neighbours. 0 if there are none.
double quantile_of(std::vector<double> values, double share);

}  // namespace cairn::server
