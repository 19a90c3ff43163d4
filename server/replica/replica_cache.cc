#include "server/replica/replica_cache.h"

#include <algorithm>

#include "base/plant.h"
#include "server/replica/leadership.h"

namespace cairn::server {

void ReplicaCache::set_eviction_policy(CacheState state, KeyUseTable& uses) {
  replica_.retention.cache = state;
  replica_.uses.set_table_and_policy(tracks_uses(state.policy) ? &uses : nullptr, replica_.shape.keyspace_id,
                                     state.policy);
}

void ReplicaCache::set_keyspace_full(bool full) { replica_.retention.cache.full = full; }

void ReplicaCache::attach_expiring_keys(const std::shared_ptr<ExpiringKeys>& keys) { replica_.expiring_keys = keys; }

uint64_t ReplicaCache::access_table_hash(std::string_view key) const { return replica_.uses.hash_of(key); }

KeyUse ReplicaCache::access_stats_by_hash(uint64_t use_hash) const {
  return replica_.uses.access_stats_by_hash(use_hash);
}

void ReplicaCache::prefetch_access_stats(std::string_view key) const { replica_.uses.prefetch(key); }

bool ReplicaCache::is_evictable_now(std::string_view key) const {
  if (leadership_ == nullptr) return false;
  CommandRunner& runner = leadership_->runner();
  return runner.is_free(key, nullptr) || (CAIRN_PLANTED("evicts-locked-key") && runner.participant().locks(key));
}

LogIndex ReplicaCache::highest_acknowledged_index() const {
  return std::max(replica_.core().commit_index(),
                  leadership_ != nullptr ? leadership_->gate().answered_index() : LogIndex());
}

bool ReplicaCache::has_window_backlog() {
  return leadership_ != nullptr && leadership_->runner().expiry().has_window_backlog();
}

}  // namespace cairn::server
