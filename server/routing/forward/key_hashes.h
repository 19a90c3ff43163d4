// Hashes of the keys of a command, to tell whether two commands of a connection have to keep their order. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string_view>
#include <vector>

#include "base/checksum.h"
#include "consensus/protocol.h"
#include "server/call/command_call.h"
#include "server/commands/keys.h"

namespace cairn::server {

class KeyHashes {
 public:
  explicit KeyHashes(const OwnedCommand& command)
      : any_((command.spec()->flags & kRunsScripts) != 0 || is_ordered_with_all_keys(command)) {
    if (any_) return;
    std::vector<std::string_view> argv;
    const Argv words = command.call(argv).argv;
    any_ = follows_rules(*command.spec(), words);
    for_each_key(*command.spec(), words, [&](std::string_view key) {
      any_ = any_ || hashes_.size() == kKeysMax;
      if (!any_) hashes_.push_back(hash64(key));
    });
    std::ranges::sort(hashes_);
  }

  // Returns false only if the two commands may run in any order.
  bool may_share(const KeyHashes& other) const {
    return any_ || other.any_ ||
           std::ranges::any_of(hashes_, [&](uint64_t hash) { return std::ranges::binary_search(other.hashes_, hash); });
  }

 private:
  static constexpr size_t kKeysMax = 64;

  // The commands of a plain client keep their order whatever their keys, and those of a cluster client in each slot.
  static bool is_ordered_with_all_keys(const OwnedCommand& command) {
    return !consensus::is_convergent(command.place().keyspace) && command.target().consistency < Consistency::kOne;
  }

  bool any_;  // The command keeps its order with all others, as when it uses keys that it does not name.
  std::vector<uint64_t> hashes_;
};

}  // namespace cairn::server
