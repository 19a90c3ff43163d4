// Hashes of the keys of a command, to tell whether two commands of a connection have to keep their order. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "server/call/command_call.h"

namespace cairn::server {

class KeyHashes {
 public:
  explicit KeyHashes(const OwnedCommand& command);

  // Returns false only if the two commands may run in any order.
  bool may_share(const KeyHashes& other) const {
    return any_ || other.any_ ||
           std::ranges::any_of(hashes_, [&](uint64_t hash) { return std::ranges::binary_search(other.hashes_, hash); });
  }

 private:
  bool any_;  // The command keeps its order with all others, as when it uses keys that it does not name.
  std::vector<uint64_t> hashes_;
};

}  // namespace cairn::server
