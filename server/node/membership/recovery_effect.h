// Words the effect of a forced recovery, for its route and for `cairnd recover`. Pure.
#pragma once

#include <fmt/format.h>

#include <cstddef>
#include <string>

namespace cairn::server {

// `empty` of the `ranges` that have lost their quorum have no surviving replica.
inline std::string recovery_effect_text(size_t ranges, size_t empty) {
  return fmt::format(
      "{} ranges continue with their surviving replicas, and lose the writes that these had not received. {} ranges "
      "have no surviving replica, and lose all their keys",
      ranges - empty, empty);
}

}  // namespace cairn::server
