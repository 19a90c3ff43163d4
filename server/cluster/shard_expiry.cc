// Keys that expire go by themselves, a bounded number a turn.
#include "server/cluster/shard.h"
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
  const auto first = ranges_.all().upper_bound(expired_last_);
  const auto expire = [&](auto from, auto to) {
    for (auto at = from; at != to; ++at) {
      if (left < kKeysAtOnce) {
        more = true;
        return;
      }
      if (!at->second->expire_due(kKeysAtOnce)) continue;
      more = true;
      left -= kKeysAtOnce;
      expired_last_ = at->first;
    }
  };
  expire(first, ranges_.all().end());
  expire(ranges_.all().begin(), first);
  if (!more || std::exchange(expiring_, true)) return;
  run_after(kNextTurn, [this] {
    expiring_ = false;
    expire_keys();
  });
}

}  // namespace cairn::server
