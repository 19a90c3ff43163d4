// Changes to the configuration of a running node.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/result.h"

namespace cairn::server {

// Pairs of a setting's name and its value, in the syntax of the configuration file.
using ConfigValues = std::vector<std::pair<std::string, std::string>>;

struct ConfigRequest {
  ConfigValues values;
  std::vector<std::string> removed = {};  // These keys go back to what the files say.
  bool only_this_node = false;            // Cluster settings and passwords are not stored.
  bool fails_after_other_change = false;  // Nothing is stored if another request stores something first.
};

struct ConfigChange {
  std::string key;
  std::string before, after;  // The values for display. A secret appears as "(set)" or empty.
  bool is_stored = false;     // False: only this node has changed.
};

inline constexpr std::string_view kConfigChangedMeanwhile = "the stored settings have changed meanwhile";

// The message kConfigChangedMeanwhile: another request came first. kUnavailable: it may succeed later.
// kOutcomeUnknown: it may have taken effect, or has on some nodes.
using ConfigDone = std::function<void(const Result<std::vector<ConfigChange>>&)>;

}  // namespace cairn::server
