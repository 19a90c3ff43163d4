// Hashes of the keys of a command, to tell whether two commands may have a key in common. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string_view>
#include <vector>

#include "base/checksum.h"
#include "server/call/command_call.h"
#include "server/commands/keys.h"

namespace cairn::server {

class KeyHashes {
 public:
  explicit KeyHashes(const OwnedCommand& command) : any_((command.spec()->flags & kRunsScripts) != 0) {
    std::vector<std::string_view> argv;
    const Argv words = command.call(argv).argv;
    any_ = any_ || follows_rules(*command.spec(), words);
    for_each_key(*command.spec(), words, [&](std::string_view key) {
      any_ = any_ || hashes_.size() == kKeysMax;
      if (!any_) hashes_.push_back(hash64(key));
    });
    std::ranges::sort(hashes_);
  }

  // Returns false only if the two commands certainly have no key in common.
  bool may_share(const KeyHashes& other) const {
    return any_ || other.any_ ||
           std::ranges::any_of(hashes_, [&](uint64_t hash) { return std::ranges::binary_search(other.hashes_, hash); });
  }

 private:
  static constexpr size_t kKeysMax = 64;

  bool any_;  // The command may use any key: it uses keys that it does not name, or has more than kKeysMax.
  std::vector<uint64_t> hashes_;
};

}  // namespace cairn::server
