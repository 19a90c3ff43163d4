// The dimensions of the crossing test, and one chosen value of each.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/random.h"

namespace cairn::sim::crossing {

// A life draws the dimensions before kMeanwhile, and each of its trials draws those before kCommand.
enum Dimension : uint8_t {
  kPlace,
  kProtocol,
  kSharding,
  kRanges,
  kKeys,
  kIndex,
  kDurability,
  kRetention,
  kSize,
  kUser,
  kMeanwhile,
  kLevel,
  kForm,
  kDoor,
  kListener,
  kRows,
  kEnding,
  kCommand,
  kDimensions
};

// Calls `fn(one, other)` once for each two dimensions below `end`. `one` is the earlier.
void for_each_two(Dimension end, const auto& fn) {
  for (uint8_t one = 0; one < end; ++one) {
    for (uint8_t other = one + 1; other < end; ++other) fn(Dimension{one}, Dimension{other});
  }
}

struct Value {
  std::string_view name;
  uint32_t weight = 1;
};
struct Axis {
  std::string_view name;
  std::vector<Value> values;
};
// No value of `first` meets one of `second`. A list has names with '|' between them; a leading '!' means all others.
struct Exclusion {
  Dimension one;
  std::string_view first;
  Dimension other;
  std::string_view second;
  std::string_view reason;
};

class Space {
 public:
  Space(std::array<Axis, kDimensions> axes, const std::vector<Exclusion>& exclusions);

  const Axis& axis(Dimension dimension) const { return axes_.at(dimension); }
  size_t index(Dimension dimension, std::string_view name) const;  // an unknown name ends the process
  size_t values() const { return starts_.back(); }
  size_t pair(Dimension one, size_t a, Dimension other, size_t b) const;  // below values() * values()
  // Why they never meet, also where that follows from a third dimension. Empty: they can.
  std::string_view refusal(Dimension one, size_t a, Dimension other, size_t b) const {
    return refusals_[pair(one, a, other, b)];
  }

 private:
  std::vector<size_t> listed(Dimension dimension, std::string_view list) const;
  void exclude_through(Dimension third);

  std::array<Axis, kDimensions> axes_;
  std::array<size_t, kDimensions + 1> starts_{};
  std::vector<std::string_view> refusals_;
};

class Choices {
 public:
  explicit Choices(const Space& space) : space_(&space) {}

  std::vector<size_t> fitting(Dimension dimension) const;  // the values that fit those of the dimensions before it
  void set_index(Dimension dimension, size_t index) { chosen_.at(dimension) = index; }
  void set(Dimension dimension, std::string_view name) { chosen_.at(dimension) = space_->index(dimension, name); }
  size_t index(Dimension dimension) const { return chosen_.at(dimension); }
  std::string_view name(Dimension dimension) const { return space_->axis(dimension).values[index(dimension)].name; }
  bool is(Dimension dimension, std::string_view name) const {
    return index(dimension) == space_->index(dimension, name);
  }
  std::string text() const;

 private:
  const Space* space_;
  std::array<size_t, kDimensions> chosen_{};
};

inline bool is_in_default(const Choices& life) { return life.is(kPlace, "default") || life.is(kPlace, "database"); }
inline bool has_databases(const Choices& life) { return life.is(kSharding, "whole") && is_in_default(life); }

}  // namespace cairn::sim::crossing
