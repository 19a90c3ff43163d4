// Records which watched keys of a range were written, and when, so that EXEC can tell whether one changed after its
// WATCH.
#pragma once

#include <cstdint>
#include <list>
#include <string>
#include <string_view>
#include <unordered_map>

#include "server/commands/transaction.h"

namespace cairn::server {

// Nothing is ever unwatched: a connection may end without a word, on another node. Instead the table is bounded and
// forgets the keys that were watched longest ago; of those it says that they were changed. Moments are numbers that
// grow with every evaluation of one leadership, with which the table ends. Not thread safe: on the range's loop.
class WatchTable {
 public:
  static constexpr size_t kKeysMax = kWatchedKeysMax;
  // The limit on the bytes of all keys. It is doubled because a key's encoded form may be twice as long.
  static constexpr size_t kBytesMax = 2 * kWatchedBytesMax;

  bool empty() const { return keys_.empty(); }
  size_t size() const { return keys_.size(); }
  void watch(std::string_view key, uint64_t moment);
  void changed(std::string_view key, uint64_t moment);
  void all_changed(uint64_t moment) { all_changed_ = moment; }
  // True: the key was written after that moment, or that is not known. Requires: somebody watched it by then.
  bool changed_since(std::string_view key, uint64_t moment) const;

 private:
  struct Entry {
    std::string key;
    uint64_t since = 0;    // The key has been in the table since the evaluation with this number.
    uint64_t changed = 0;  // The number of the evaluation that last wrote the key. 0: it was not written while watched.
  };
  using Order = std::list<Entry>;  // the one watched last is at the back

  Order order_;
  std::unordered_map<std::string_view, Order::iterator> keys_;  // views of Entry::key
  size_t bytes_ = 0;
  uint64_t all_changed_ = 0;
};

}  // namespace cairn::server
