// Finds out how close a mistyped name is to a known one.
#pragma once

#include <algorithm>
#include <cctype>
#include <string_view>
#include <vector>

namespace cairn {

// Counts the letters to add, drop or change. Two swapped neighbours count as one typo. Letter case is ignored, and so
// is the difference between `-` and `_`. The cost is the product of the lengths, so callers shorten user input first.
inline size_t edit_distance(std::string_view a, std::string_view b) {
  const auto folded = [](char c) { return c == '-' ? '_' : std::tolower(static_cast<unsigned char>(c)); };
  const auto same = [&](size_t i, size_t j) { return folded(a[i - 1]) == folded(b[j - 1]); };
  std::vector<std::vector<size_t>> edits(a.size() + 1, std::vector<size_t>(b.size() + 1));
  for (size_t i = 0; i <= a.size(); ++i) {
    for (size_t j = 0; j <= b.size(); ++j) {
      size_t& here = edits[i][j];
      here = i + j;
      if (i == 0 || j == 0) continue;
      here = std::min({edits[i - 1][j] + 1, edits[i][j - 1] + 1, edits[i - 1][j - 1] + (same(i, j) ? 0 : 1)});
      if (i > 1 && j > 1 && same(i, j - 1) && same(i - 1, j)) here = std::min(here, edits[i - 2][j - 2] + 1);
    }
  }
  return edits[a.size()][b.size()];
}

}  // namespace cairn
