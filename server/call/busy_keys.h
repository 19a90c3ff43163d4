// The keys that the cluster's clients use most, as HOTKEYS and the admin API show them.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/types.h"

namespace cairn::server {

struct BusyKeys {
  struct Key {
    KeyspaceId keyspace;
    uint32_t database = 0;  // The number that SELECT takes. UINT32_MAX: the keyspace has none.
    std::string name;
    double commands_per_second = 0;
  };
  std::vector<Key> keys;           // The busiest one comes first.
  double commands_per_second = 0;  // All commands that go to ranges, on the nodes that have answered.
  std::vector<NodeId> missing;     // The commands of these members' clients are not counted.
};

}  // namespace cairn::server
