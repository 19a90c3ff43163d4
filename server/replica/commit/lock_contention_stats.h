// The keys for whose locks commands have waited most often, in the ranges that one node leads. Pure.
#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "base/types.h"

namespace cairn::server {

// When the table is full, a new key replaces the key with the fewest waits. So a key that stays hot stays here.
class LockContentionStats {
 public:
  static constexpr size_t kKeysMax = 32, kNameBytesMax = 128;
  static constexpr uint64_t kHalvedAfter = 10'000;  // All counts are halved after so many waits, so that old ones fade.
  struct Key {
    KeyspaceId keyspace;
    std::string name;
    uint64_t waits = 0;
  };

  void count(KeyspaceId keyspace, std::string_view name) {
    name = name.substr(0, kNameBytesMax);
    auto key = std::ranges::find_if(keys_, [&](const Key& k) { return k.keyspace == keyspace && k.name == name; });
    if (key == keys_.end()) {
      key = keys_.size() < kKeysMax ? keys_.emplace(key) : std::ranges::min_element(keys_, {}, &Key::waits);
      *key = {keyspace, std::string(name)};
    }
    ++key->waits;
    if (++waits_ % kHalvedAfter != 0) return;
    for (Key& each : keys_) each.waits /= 2;
  }

  std::vector<Key> hottest_first() const {
    std::vector<Key> keys = keys_;
    std::ranges::stable_sort(keys, std::greater(), &Key::waits);
    return keys;
  }

 private:
  std::vector<Key> keys_;
  uint64_t waits_ = 0;
};

}  // namespace cairn::server
