#include "server/cluster/backups/keyspace_gap.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

namespace cairn::server {
namespace {
constexpr size_t kGapItemsNamedMax = 5;

std::string join_first_gap_items(std::vector<std::string> items, std::string_view separator) {
  if (const size_t count = items.size(); count > kGapItemsNamedMax) {
    items.resize(kGapItemsNamedMax);
    items.push_back(fmt::format("and {} more", count - kGapItemsNamedMax));
  }
  return fmt::format("{}", fmt::join(items, separator));
}

std::string join_gap_numbers(const auto& ids) {
  std::vector<std::string> numbers;
  numbers.reserve(ids.size());
  for (const auto id : ids) numbers.push_back(std::to_string(id.value));
  return join_first_gap_items(std::move(numbers), ", ");
}

std::string describe_gap(const KeyspaceGap& gap) {
  std::string text = "keyspace " + gap.name;
  if (!gap.missing_ranges.empty()) {
    text += fmt::format(" lacks the keys of the unavailable range{} {}{}", gap.missing_ranges.size() == 1 ? "" : "s",
                        join_gap_numbers(gap.missing_ranges), gap.absent_nodes.empty() ? "" : " and");
  }
  if (!gap.absent_nodes.empty())
    text += fmt::format(" may lack writes that only node {} has", join_gap_numbers(gap.absent_nodes));
  return text;
}
}  // namespace

bool lacks_ranges(std::span<const KeyspaceGap> gaps) {
  return std::ranges::any_of(gaps, [](const KeyspaceGap& gap) { return !gap.missing_ranges.empty(); });
}

// Keyspaces with missing ranges come first, because only a few keyspaces are named.
std::string describe_gaps(std::span<const KeyspaceGap> gaps) {
  std::vector<std::string> texts;
  for (const bool has_all_ranges : {false, true}) {
    for (const KeyspaceGap& gap : gaps) {
      if (gap.missing_ranges.empty() == has_all_ranges) texts.push_back(describe_gap(gap));
    }
  }
  return join_first_gap_items(std::move(texts), "; ");
}

std::string describe_completeness(std::span<const KeyspaceGap> gaps) {
  if (gaps.empty()) return "is complete";
  return fmt::format("{} incomplete ({})", lacks_ranges(gaps) ? "is" : "may be", describe_gaps(gaps));
}

}  // namespace cairn::server
