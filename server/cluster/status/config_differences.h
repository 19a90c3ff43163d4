// Words what the status says about nodes whose configurations differ. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "server/cluster/state/stored_settings.h"
#include "server/cluster/wire/node_facts.h"

namespace cairn::server {

struct ConfigDifferences {
  struct Message {
    std::string name, text, hint;
  };
  std::vector<Message> warnings;  // A port is open although clients need a login.
  // Files change one node at a time, and each step of that waits for a healthy cluster. So these do not count for it.
  std::vector<Message> notes;
};

// `nodes` lacks the members that have not reported. Nothing is assumed about them.
ConfigDifferences compare_configs(const std::map<NodeId, ConfigFacts>& nodes, const StoredSettings& stored,
                                  uint32_t level);

}  // namespace cairn::server
