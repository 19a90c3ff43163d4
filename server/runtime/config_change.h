// Changes to the configuration of a running node.
#pragma once

#include <string>
#include <utility>
#include <vector>

namespace cairn::server {

// Pairs of a setting's name and its value, in the syntax of the configuration file.
using ConfigValues = std::vector<std::pair<std::string, std::string>>;

struct ConfigChange {
  std::string key;
  std::string before, after;  // The values for display. A secret appears as "(set)" or empty.
};

}  // namespace cairn::server
