#include "server/cli/lab/rules/figure_table.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>

namespace cairn::server {
namespace {

std::string format_figure_cell(const nlohmann::json& row, const FigureColumn& column) {
  const auto found = row.find(column.field);
  if (found == row.end()) return "";
  if (found->is_string()) return found->get<std::string>();
  std::string text = fmt::format("{:.{}f}", found->get<double>(), column.digits);
  for (size_t at = std::min(text.find('.'), text.size()); at > 3; at -= 3) text.insert(at - 3, ",");
  return text;
}

bool is_numeric_cell(const nlohmann::json& row, const FigureColumn& column) {
  return row.contains(column.field) && row.at(column.field).is_number();
}

}  // namespace

std::string render_markdown_figure_table(const nlohmann::json& rows, std::span<const FigureColumn> columns) {
  std::vector<const nlohmann::json*> shown;
  for (const nlohmann::json& row : rows) {
    if (std::ranges::any_of(columns, [&](const FigureColumn& column) { return is_numeric_cell(row, column); }))
      shown.push_back(&row);
  }
  if (shown.empty()) return "";
  std::vector<std::string> lines(shown.size() + 2, "|");
  for (const FigureColumn& column : columns) {
    if (std::ranges::none_of(shown, [&](const auto* row) { return row->contains(column.field); })) continue;
    const bool right = std::ranges::any_of(shown, [&](const auto* row) { return is_numeric_cell(*row, column); });
    size_t width = std::max<size_t>(column.heading.size(), 3);
    for (const auto* row : shown) width = std::max(width, format_figure_cell(*row, column).size());
    const auto cell = [&](std::string_view text) {
      return right ? fmt::format(" {:>{}} |", text, width) : fmt::format(" {:<{}} |", text, width);
    };
    lines[0] += cell(column.heading);
    lines[1] += cell(std::string(width - 1, '-') + (right ? ':' : '-'));
    for (size_t i = 0; i < shown.size(); ++i) lines[i + 2] += cell(format_figure_cell(*shown[i], column));
  }
  return fmt::format("{}\n", fmt::join(lines, "\n"));
}

double quantile_of(std::vector<double> values, double share) {
  if (values.empty()) return 0;
  std::ranges::sort(values);
  const double place = share * static_cast<double>(values.size() - 1);
  const auto below = static_cast<size_t>(place);
  return std::lerp(values[below], values[std::min(below + 1, values.size() - 1)], place - std::floor(place));
}

}  // namespace cairn::server
