// What a node reports of its configuration, so that the status can compare the nodes, and so that they can agree on a
// peer secret.
#pragma once

#include <string>
#include <vector>

#include "base/types.h"

namespace cairn::server {

// A cluster setting for which a node has a value of its own, other than the stored one or else the default.
struct OwnSetting {
  std::string key, value;
  std::string origin;  // A file and line, a flag or a variable. "runtime": it was set for this node alone.
  friend bool operator==(const OwnSetting&, const OwnSetting&) = default;
};

// See GeneratedSecret.
struct SecretFacts {
  std::string id = {};               // A hash of the secret. Empty: the node has none.
  std::vector<NodeId> holders = {};  // The members that are known to have stored it, ascending.
  std::string secret = {};           // Empty once all members have it.
  friend bool operator==(const SecretFacts&, const SecretFacts&) = default;
};

struct ConfigFacts {
  std::vector<OwnSetting> own_settings = {};
  bool clients_need_login = false;
  bool peers_need_secret = false;
  SecretFacts generated = {};
  friend bool operator==(const ConfigFacts&, const ConfigFacts&) = default;
};

}  // namespace cairn::server
