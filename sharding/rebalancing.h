// How the ranges of a keyspace follow its data and its nodes.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <string_view>

namespace cairn::sharding {

enum class Rebalancing : uint8_t {
  kFixed,         // Ranges never split or merge, and nodes get equal numbers of replicas.
  kDynamic,       // Ranges split and merge by size and load, and nodes get equal amounts of data.
  kProportional,  // There is a fixed number of ranges per node, placed by consistent hashing.
};
inline constexpr std::array<std::string_view, 3> kRebalancingNames{"fixed", "dynamic", "proportional"};

inline std::string_view to_string(Rebalancing policy) { return kRebalancingNames.at(static_cast<size_t>(policy)); }

inline std::optional<Rebalancing> parse_rebalancing(std::string_view name) {
  const auto* const found = std::ranges::find(kRebalancingNames, name);
  if (found == kRebalancingNames.end()) return std::nullopt;
  return static_cast<Rebalancing>(found - kRebalancingNames.begin());
}

}  // namespace cairn::sharding
