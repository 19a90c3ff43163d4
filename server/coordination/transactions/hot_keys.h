// Finds the keys for which transactions compete. Those transactions should all run on one node, where they share a
// commit. If each node coordinated its own, the nodes would pass the lock around, with several round trips each. Pure.
//
// Hot keys that are used together get one meeting key, the first of them in byte order, and its leader coordinates.
// Example: the scripts of a job queue use {id, wait, events} and {active, wait, events}. Both get `active`, because
// they share `wait`. Coordinators report their meeting key with their replies, so that all nodes come to agree.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>

#include "base/checksum.h"
#include "server/coordination/transactions/transaction_batch.h"

namespace cairn::server {

// Two keys with the same hash are only taken for one in deciding where and with whom a transaction runs.
inline uint64_t hash_of_key(KeyspaceId keyspace, std::string_view key) { return hash64(key) ^ keyspace.value; }

class HotKeys {
 public:
  static constexpr uint32_t kConflictsOfHotKey = 8;
  static constexpr Duration kRemembered = 5 * kSecond;  // A key is forgotten this long after its last conflict.
  static constexpr size_t kKeysMax = 1024;              // When so many are counted, all that are not hot are forgotten.
  static constexpr size_t kKeyBytesMax = 1024;          // A longer key is never counted.

  // Counts a conflict for all keys of the batch, because its coordinator cannot tell which of them were wanted.
  // `reported` is the meeting key that another node has chosen for the batch.
  void count_conflict(const TransactionBatch& batch, Instant now, std::optional<std::string> reported = {});
  // Returns nothing if the batch has no hot key.
  std::optional<std::string> meeting_key(const TransactionBatch& batch, Instant now) const;
  bool is_hot(KeyspaceId keyspace, std::string_view key, Instant now) const;

 private:
  struct Entry {
    uint32_t conflicts = 0;
    Instant until = 0;
    std::string meeting_key = {};  // It is set once the key is hot.
    bool is_hot(Instant now) const { return conflicts == kConflictsOfHotKey && now < until; }
  };

  boost::unordered_flat_map<uint64_t, Entry> entries_;  // The map's key is hash_of_key().
};

}  // namespace cairn::server
