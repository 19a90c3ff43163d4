// The message for a feature that the cluster's level does not have yet.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace cairn::server {

// The importer of the previous release looks for these words in an error.
inline constexpr std::string_view kAvailableAfterUpgrade =
    "available when all nodes have run the new version for cluster.upgrade_delay";

[[gnu::cold]] inline std::string level_too_low(std::string_view feature, uint32_t level) {
  return (std::string(feature) + " needs level " + std::to_string(level) + ", which is ")
      .append(kAvailableAfterUpgrade);
}
// The same message as the text of an error reply.
[[gnu::cold]] inline std::string needs_level(std::string_view feature, uint32_t level) {
  return "ERR " + level_too_low(feature, level);
}

}  // namespace cairn::server
