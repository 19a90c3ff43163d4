// Words the effect of a forced recovery, for its route and for `cairnd recover`. Pure.
#pragma once

#include <fmt/format.h>

#include <cstddef>
#include <nlohmann/json.hpp>
#include <string>

namespace cairn::server {

// Counts the ranges that have lost their quorum by what is left of them.
struct RecoveryEffect {
  // `ranges` is that member of a recovery's plan.
  explicit RecoveryEffect(const nlohmann::json& ranges) {
    for (const nlohmann::json& range : ranges) {
      const nlohmann::json& survivors = range.at("survivors");
      ++(survivors.empty() ? empty : survivors == range.value("outdated", nlohmann::json()) ? outdated : current);
    }
  }

  std::string text() const {
    return fmt::format(
        "{} ranges continue with their surviving replicas, and lose the writes that these had not received. {}{} "
        "ranges "
        "have no surviving replica, and lose all their keys",
        current, outdated == 0 ? "" : fmt::format("{} ranges go back to an outdated copy. ", outdated), empty);
  }

  size_t current = 0, outdated = 0, empty = 0;
};

}  // namespace cairn::server
