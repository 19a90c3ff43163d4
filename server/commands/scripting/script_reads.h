// What a script reports to the node of a client that caches its result (CLIENT TRACKING).
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>

namespace cairn::server {

// Identifies a script call to the ClientTracking of its own node. Other nodes only pass it back.
struct TrackedCall {
  uint64_t session = 0, sequence = 0;
  uint64_t changes = 0;  // The node had heard of this many changes of keys when it sent the script.
};

// The keys that a script has read without declaring them.
struct ScriptReads {
  static constexpr size_t kKeysMax = 100'000, kBytesMax = 4U << 20;
  TrackedCall call;
  bool is_complete = true;  // False: the keys were too many, and are left out.
  std::set<std::string, std::less<>> keys = {};
  size_t bytes = 0;

  void add(std::string_view key) {
    if (!is_complete || !keys.emplace(key).second) return;
    bytes += key.size();
    is_complete = keys.size() <= kKeysMax && bytes <= kBytesMax;
    if (!is_complete) keys.clear();
  }
};

}  // namespace cairn::server
