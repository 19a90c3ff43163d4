// The values of `--only DIMENSION=VALUE`, which replace what a simulation run would draw for those dimensions.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace cairn::sim {

// Returns the name as a command line spells it: with dashes for spaces, and without parentheses.
std::string as_argument(std::string_view name);

// A run draws a value even where the aim replaces it, so that its other choices stay those of its seed.
class Aim {
 public:
  struct Dimension {
    std::string_view name;
    std::vector<std::string_view> values;
  };

  // Takes DIMENSION=VALUE. Several values of one dimension are alternatives.
  void add(std::string_view argument);
  // Returns an error message that lists the valid names, or nothing if all dimensions and values are among `known`.
  std::string check(std::span<const Dimension> known) const;
  std::string flags() const;  // The flags that repeat this aim, each behind a space.

  bool empty() const { return wanted_.empty(); }
  bool restricts(std::string_view dimension) const;
  bool names(std::string_view dimension, std::string_view value) const;
  bool allows(std::string_view dimension, std::string_view value) const {
    return !restricts(dimension) || names(dimension, value);
  }
  // Returns `drawn` if the aim allows the value with that index, and otherwise the index of one that it allows.
  size_t choose(const Dimension& dimension, size_t drawn) const;
  bool choose(std::string_view yes_or_no, bool drawn) const;

 private:
  std::vector<std::pair<std::string, std::string>> wanted_;
};

}  // namespace cairn::sim
