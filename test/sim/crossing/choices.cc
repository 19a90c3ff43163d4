#include "test/sim/crossing/choices.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

#include "base/assert.h"

namespace cairn::sim::crossing {

Space::Space(std::array<Axis, kDimensions> axes, const std::vector<Exclusion>& exclusions) : axes_(std::move(axes)) {
  for (size_t i = 0; i < kDimensions; ++i) starts_.at(i + 1) = starts_.at(i) + axes_.at(i).values.size();
  refusals_.resize(values() * values());
  for (const Exclusion& rule : exclusions) {
    for (const size_t a : listed(rule.one, rule.first)) {
      for (const size_t b : listed(rule.other, rule.second)) refusals_[pair(rule.one, a, rule.other, b)] = rule.reason;
    }
  }
  for (uint8_t third = 0; third < kCommand; ++third) exclude_through(Dimension{third});
}

size_t Space::index(Dimension dimension, std::string_view name) const {
  const std::vector<Value>& all = axis(dimension).values;
  const auto found = std::ranges::find(all, name, &Value::name);
  CAIRN_ASSERT_MSG(found != all.end(), "a dimension has no such value");
  return static_cast<size_t>(found - all.begin());
}

size_t Space::pair(Dimension one, size_t a, Dimension other, size_t b) const {
  const size_t x = starts_.at(one) + a, y = starts_.at(other) + b;
  return std::min(x, y) * values() + std::max(x, y);
}

std::vector<size_t> Space::listed(Dimension dimension, std::string_view list) const {
  const bool others = list.starts_with('!');
  std::vector<bool> named(axis(dimension).values.size());
  for (const auto name : std::views::split(list.substr(others ? 1 : 0), '|'))
    named[index(dimension, {name.begin(), name.end()})] = true;
  std::vector<size_t> found;
  for (size_t i = 0; i < named.size(); ++i) {
    if (named[i] != others) found.push_back(i);
  }
  return found;
}

// Two values never meet if no value of `third` fits both.
void Space::exclude_through(Dimension third) {
  for_each_two(kCommand, [&](Dimension one, Dimension other) {
    if (one == third || other == third) return;
    for (size_t a = 0; a < axis(one).values.size(); ++a) {
      for (size_t b = 0; b < axis(other).values.size(); ++b) {
        std::string_view why;
        for (size_t c = 0; c < axis(third).values.size() && (c == 0 || !why.empty()); ++c)
          why = refusal(one, a, third, c).empty() ? refusal(other, b, third, c) : refusal(one, a, third, c);
        if (refusal(one, a, other, b).empty()) refusals_[pair(one, a, other, b)] = why;
      }
    }
  });
}

std::vector<size_t> Choices::fitting(Dimension dimension) const {
  std::vector<size_t> values;
  for (size_t value = 0; value < space_->axis(dimension).values.size(); ++value) {
    bool fits = true;
    for (uint8_t earlier = 0; earlier < dimension; ++earlier)
      fits = fits && space_->refusal(Dimension{earlier}, chosen_.at(earlier), dimension, value).empty();
    if (fits) values.push_back(value);
  }
  CAIRN_ASSERT_MSG(!values.empty(), "the exclusions leave a dimension no value");
  return values;
}

std::string Choices::text() const {
  std::string out;
  for (uint8_t i = 0; i < kCommand; ++i)
    out += fmt::format("{}{}: {}", i == 0 ? "" : ", ", space_->axis(Dimension{i}).name, name(Dimension{i}));
  return out;
}

}  // namespace cairn::sim::crossing
