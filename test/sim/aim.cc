#include "test/sim/aim.h"

#include <fmt/format.h>

#include <algorithm>

namespace cairn::sim {

std::string as_argument(std::string_view name) {
  std::string argument(name);
  std::erase_if(argument, [](char letter) { return letter == '(' || letter == ')'; });
  std::ranges::replace(argument, ' ', '-');
  return argument;
}

void Aim::add(std::string_view argument) {
  const size_t equals = std::min(argument.find('='), argument.size());
  wanted_.emplace_back(argument.substr(0, equals), as_argument(argument.substr(std::min(equals + 1, argument.size()))));
}

std::string Aim::check(std::span<const Dimension> known) const {
  for (const auto& [name, value] : wanted_) {
    const auto dimension = std::ranges::find(known, name, &Dimension::name);
    std::string valid;
    if (dimension == known.end()) {
      for (const Dimension& one : known) valid += fmt::format(" {}", one.name);
      return fmt::format("this mode has no dimension '{}'; it has:{}", name, valid.empty() ? " none" : valid);
    }
    if (std::ranges::count(dimension->values, value, as_argument) != 0) continue;
    for (const std::string_view one : dimension->values) valid += " " + as_argument(one);
    return fmt::format("the dimension '{}' has no value '{}'; it has:{}", name, value, valid);
  }
  return {};
}

std::string Aim::flags() const {
  std::string text;
  for (const auto& [name, value] : wanted_) text += fmt::format(" --only {}={}", name, value);
  return text;
}

bool Aim::restricts(std::string_view dimension) const {
  return std::ranges::any_of(wanted_, [&](const auto& wanted) { return wanted.first == dimension; });
}

bool Aim::names(std::string_view dimension, std::string_view value) const {
  return std::ranges::any_of(
      wanted_, [&](const auto& wanted) { return wanted.first == dimension && wanted.second == as_argument(value); });
}

size_t Aim::choose(const Dimension& dimension, size_t drawn) const {
  if (allows(dimension.name, dimension.values.at(drawn))) return drawn;
  std::vector<size_t> allowed;
  for (size_t index = 0; index < dimension.values.size(); ++index) {
    if (names(dimension.name, dimension.values[index])) allowed.push_back(index);
  }
  return allowed.at(drawn % allowed.size());
}

bool Aim::choose(std::string_view yes_or_no, bool drawn) const {
  return allows(yes_or_no, drawn ? "yes" : "no") ? drawn : !drawn;
}

}  // namespace cairn::sim
