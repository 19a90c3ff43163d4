#include "test/sim/crossing/choices.h"

#include <fmt/format.h>
#include <sys/mman.h>

#include <algorithm>
#include <ranges>

#include "base/assert.h"

namespace cairn::sim::crossing {
namespace {
// Calls `fn(one, other)` once for each two dimensions below `end`.
void for_each_two(Dimension end, const auto& fn) {
  for (uint8_t one = 0; one < end; ++one) {
    for (uint8_t other = one + 1; other < end; ++other) fn(Dimension{one}, Dimension{other});
  }
}
}  // namespace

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

void Choices::draw(Dimension first, Dimension end, Random& random) {
  for (uint8_t next = first; next < end; ++next) {
    const std::vector<Value>& values = space_->axis(Dimension{next}).values;
    std::vector<size_t> lots;
    for (size_t value = 0; value < values.size(); ++value) {
      bool fits = true;
      for (uint8_t earlier = 0; earlier < next; ++earlier)
        fits = fits && space_->refusal(Dimension{earlier}, chosen_.at(earlier), Dimension{next}, value).empty();
      if (fits) lots.insert(lots.end(), values[value].weight, value);
    }
    CAIRN_ASSERT_MSG(!lots.empty(), "the exclusions leave a dimension no value");
    chosen_.at(next) = lots[random.below(lots.size())];
  }
}

std::string Choices::text() const {
  std::string out;
  for (uint8_t i = 0; i < kCommand; ++i)
    out += fmt::format("{}{}: {}", i == 0 ? "" : ", ", space_->axis(Dimension{i}).name, name(Dimension{i}));
  return out;
}

Coverage::Coverage(const Space& space)
    : space_(space),
      ran_(static_cast<uint8_t*>(
          mmap(nullptr, space.values() * space.values(), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0))) {
  CAIRN_ASSERT(ran_ != MAP_FAILED);
}

Coverage::~Coverage() { munmap(ran_, space_.values() * space_.values()); }

void Coverage::note(const Choices& choices) {
  for_each_two(kDimensions, [&](Dimension one, Dimension other) {
    ran_[space_.pair(one, choices.index(one), other, choices.index(other))] = 1;
  });
}

Coverage::Tally Coverage::tally(Dimension one, Dimension other, FILE* each_pair, std::string& example) const {
  Tally sum;
  const Axis &first = space_.axis(one), &second = space_.axis(other);
  for (size_t a = 0; a < first.values.size(); ++a) {
    for (size_t b = 0; b < second.values.size(); ++b) {
      const std::string_view refusal = space_.refusal(one, a, other, b);
      const bool ran = ran_[space_.pair(one, a, other, b)] != 0, missing = !ran && refusal.empty();
      ++(missing ? sum.missing : ran ? sum.ran : sum.refused);
      if (missing) example = fmt::format(", such as {} with {}", first.values[a].name, second.values[b].name);
      if (each_pair == nullptr) continue;
      fmt::print(each_pair, "pair {} {}, {} {}: {}{}\n", first.name, first.values[a].name, second.name,
                 second.values[b].name,
                 missing ? "missing"
                 : ran   ? "ran"
                         : "refused: ",
                 ran ? "" : refusal);
    }
  }
  return sum;
}

size_t Coverage::print(FILE* out, bool each_pair) const {
  Tally all;
  for_each_two(kDimensions, [&](Dimension one, Dimension other) {
    std::string example;
    const Tally some = tally(one, other, each_pair ? out : nullptr, example);
    fmt::print(out, "pairs of {} and {}: {} ran, {} refused, {} missing{}\n", space_.axis(one).name,
               space_.axis(other).name, some.ran, some.refused, some.missing, example);
    all = {all.ran + some.ran, all.refused + some.refused, all.missing + some.missing};
  });
  fmt::print(out, "pairs: {} ran, {} refused, {} missing\n", all.ran, all.refused, all.missing);
  return all.missing;
}

}  // namespace cairn::sim::crossing
