// The interface through which eviction configures a replica, and asks it how its keys are used.
#pragma once

#include <memory>
#include <string_view>

#include "base/types.h"
#include "server/commands/rows/size_limit.h"

namespace cairn::server {

class ExpiringKeys;
class KeyUseTable;
class Leadership;
struct ReplicaState;

// It is a view, made for a few calls. Thread safety: on the range loop.
class ReplicaCache {
 public:
  // `leadership` is null on a follower.
  ReplicaCache(ReplicaState& replica, Leadership* leadership) : replica_(replica), leadership_(leadership) {}

  // Applies the eviction policy. `uses` is the node's table, which must be allocated under LRU and LFU.
  void set_eviction_policy(CacheState state, KeyUseTable& uses);
  void set_keyspace_full(bool full);
  // While `keys` lives, it is told of every entry that the replica applies.
  void attach_expiring_keys(const std::shared_ptr<ExpiringKeys>& keys);
  // These three functions require that the policy tracks uses.
  uint64_t access_table_hash(std::string_view key) const;
  KeyUse access_stats_by_hash(uint64_t use_hash) const;
  void prefetch_access_stats(std::string_view key) const;

  // Whether the key could be evicted at once: no transaction has locked it, and no command waits with it.
  bool is_evictable_now(std::string_view key) const;
  bool has_window_backlog();  // See ActiveExpiry::has_window_backlog().
  // Every write that has got its reply is in the tablet once this index is applied.
  LogIndex highest_acknowledged_index() const;

 private:
  ReplicaState& replica_;
  Leadership* leadership_;
};

}  // namespace cairn::server
