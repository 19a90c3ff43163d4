// Keys that expire go by themselves, a bounded number a turn.
#include "server/cluster/shard/shard.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
constexpr size_t kKeysAtOnce = 200;               // of one range: about half a millisecond
constexpr size_t kKeysPerTurn = 1000;             // of all
constexpr Duration kNextTurn = 5 * kMillisecond;  // if there are more
}  // namespace

// From the next range on, and around, so that a busy one does not hold up the others.
void Shard::expire_keys() {
  size_t left = kKeysPerTurn;
  bool more = false;
  for (Replica* replica : ranges_.attended(expired_last_)) {
    if (left < kKeysAtOnce) break;
    if (!replica->expire_due(kKeysAtOnce)) continue;
    more = true;
    left -= kKeysAtOnce;
    expired_last_ = replica->range();
  }
  if (!more || std::exchange(expiring_, true)) return;
  run_after(kNextTurn, [this] {
    expiring_ = false;
    expire_keys();
  });
}

}  // namespace cairn::server
