// When a shard lets writes through: room on the disk, memory, and the pace of flushes.
#include <algorithm>
#include <utility>

#include "server/cluster/shard/shard.h"
#include "server/replica/replica.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {

bool Shard::has_memory() const { return store_->has_memory(); }

double Shard::write_delay() const { return storage::write_delay_ns_per_byte(store_->write_pressure()); }

bool Shard::has_memory_for_large() const {
  uint64_t pending = 0;
  bool writes_chunks = false;
  for (const auto& [range, replica] : ranges_.all()) {
    pending += replica->backlog().pending_bytes;
    writes_chunks = writes_chunks || replica->backlog().writes_chunks;
  }
  // Ranges that other nodes lead may keep the memtables above the budget: one large write goes on all the same.
  const bool turn = store_->memtable_bytes() < node_.options.store.memtable_budget_bytes || !writes_chunks;
  return turn && pending < node_.options.large_pending_bytes;
}

bool Shard::has_room() const { return log_->has_room() && store_->has_room() && host_.holds_reserve(); }

void Shard::resume_writes() {
  if (!has_memory() && has_room()) return;
  // From the next range on, and around: the first ones take what the pace lets through.
  const std::vector<Replica*> replicas = ranges_.attended(resumed_first_);
  for (Replica* replica : replicas) replica->resume_held();
  if (!replicas.empty()) resumed_first_ = replicas.front()->range();
}

double Shard::follower_write_delay(const Replica& replica) const {
  return node_.follower_pressure.delay(replica.core().configuration().voters, node_.identity.node);
}

// The own flushes pace all ranges together, those of followers every range by itself.
bool Shard::admits_writes(Replica& replica) {
  if (!has_memory()) {
    if (!std::exchange(memory_stalled_, true)) metrics_.memory_stalls.add_owned();
    return false;
  }
  memory_stalled_ = false;
  const double own = write_delay(), followers = follower_write_delay(replica);
  if (own <= 0 && followers <= 0) return true;  // the usual case, without a look at the clock
  const Duration own_wait = pacer_.wait(own, now());
  const Duration follower_wait = replica.pacer().wait(followers, now());
  const Duration wait = std::max(own_wait, follower_wait);
  if (wait == 0) return true;
  if (pacing_) return false;
  pacing_ = true;
  metrics_.pace_waits[follower_wait > own_wait ? 1 : 0].record_owned(wait);
  run_after(wait, [this] {
    pacing_ = false;
    resume_writes();
  });
  return false;
}

void Shard::wrote(Replica& replica, size_t bytes) {
  if (const double delay = write_delay(); delay > 0) pacer_.wrote(bytes, delay, now());
  if (const double delay = follower_write_delay(replica); delay > 0) replica.pacer().wrote(bytes, delay, now());
}

}  // namespace cairn::server
