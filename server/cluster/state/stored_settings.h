// The cluster settings that operators have set: the row `t` of the system range
// (docs/internals/formats/system-range.md). Pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"

namespace cairn::server {

class Directory;

struct StoredSettings {
  // By key, in the syntax of the configuration file. A later release may have stored keys that this one lacks.
  using Values = std::map<std::string, std::string>;

  uint64_t version = 0;  // It rises with every change.
  Values values = {};

  std::string encode() const;
  static std::optional<StoredSettings> decode(std::string_view row);  // An empty row has no values.
  friend bool operator==(const StoredSettings&, const StoredSettings&) = default;
};

// Checks the values that must fit the cluster, and not only their keys.
Result<void> check_stored_settings(const Directory& directory, const StoredSettings& next);
// Returns the row in which the values of `changes` replace the present ones. A change without a value removes its key.
using SettingChanges = std::map<std::string, std::optional<std::string>>;
Result<std::string> changed_settings_row(const Directory& directory, const SettingChanges& changes);

}  // namespace cairn::server
