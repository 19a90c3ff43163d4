// Words the effect of a forced recovery, for its route and for `cairnd recover`. Pure.
#pragma once

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <cstddef>
#include <nlohmann/json.hpp>
#include <set>
#include <string>

namespace cairn::server {

// Counts the ranges that have lost their quorum by what is left of them.
struct RecoveryEffect {
  // `ranges` is that member of a recovery's plan.
  explicit RecoveryEffect(const nlohmann::json& ranges) {
    for (const nlohmann::json& range : ranges) {
      const nlohmann::json& survivors = range.at("survivors");
      ++(survivors.empty() ? empty : survivors == range.value("outdated", nlohmann::json()) ? outdated : current);
      if (range.value("load", "") == "partial") partial.insert(range.at("keyspace").get<std::string>());
    }
  }

  std::string text() const {
    return fmt::format(
        "{} ranges continue with their surviving replicas, and lose the writes that these had not received. {}{} "
        "ranges "
        "have no surviving replica, and lose all their keys{}",
        current, outdated == 0 ? "" : fmt::format("{} ranges go back to an outdated copy. ", outdated), empty,
        partial_text());
  }

  std::string partial_text() const {
    if (partial.empty()) return {};
    return fmt::format("; only part of a restore or an import survives in {} {}, which will answer LOADING",
                       partial.size() == 1 ? "keyspace" : "the keyspaces", fmt::join(partial, ", "));
  }

  size_t current = 0, outdated = 0, empty = 0;
  std::set<std::string> partial;  // The names of keyspaces.
};

}  // namespace cairn::server
