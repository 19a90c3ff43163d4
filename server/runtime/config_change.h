// Changes to the configuration of a running node.
#pragma once

#include <string>
#include <utility>
#include <vector>

namespace cairn::server {

using ConfigValues = std::vector<std::pair<std::string, std::string>>;  // key, value as a file would have it

struct ConfigChange {
  std::string key;
  std::string before, after;  // as shown to people: secrets are "(set)" or empty
};

}  // namespace cairn::server
