#include "server/coordination/cache/size_balance.h"

#include <algorithm>
#include <utility>

namespace cairn::server {
namespace {
constexpr uint64_t kSlackShare = 32;  // Writes wait when the size may exceed the limit by more than 1/32.
constexpr uint64_t kWeighingShare = 128, kWeighingBytesMax = 1U << 20U;
// Larger limits are capped at this value, so that no sum overflows.
constexpr uint64_t kLimitCounted = uint64_t{1} << 62U;
constexpr int64_t kCreditMax = 1 << 20;

double evictable_bytes(const RangeSize& size, EvictionPolicy policy) {
  const uint64_t keys = evictable_keys(size, policy);
  return keys == 0 ? 0 : static_cast<double>(size.bytes) * static_cast<double>(keys) / static_cast<double>(size.keys);
}
}  // namespace

uint64_t evictable_keys(const RangeSize& size, EvictionPolicy policy) {
  if (policy == EvictionPolicy::kNoEviction || size.exhausted) return 0;
  return is_volatile(policy) ? std::min(size.expiring, size.keys) : size.keys;
}

void SizeBalance::recompute_size_and_excess(const SizeLimit& limit, std::span<const Range> ranges,
                                            uint64_t unmeasured) {
  limit_ = limit.max_bytes == 0 ? kLimitCounted : std::min(limit.max_bytes, kLimitCounted);
  unmeasured_ = unmeasured;
  const uint64_t before = std::exchange(size_, 0);
  double own = 0, of_peers = 0;
  keys_ = 0;
  for (const auto& [size, leader] : ranges) {
    keys_ += evictable_keys(size, limit.policy);
    // A leader that has stopped reporting may have evicted keys since. Its range counts with at most an equal share of
    // the limit, so that other nodes do not evict because of a stale size.
    size_ += leader == Range::Leader::kSilent ? std::min<uint64_t>(size.bytes, limit_ / ranges.size()) : size.bytes;
    if (leader == Range::Leader::kThisNode) own += evictable_bytes(size, limit.policy);
    if (leader == Range::Leader::kPeer) of_peers += evictable_bytes(size, limit.policy);
  }
  const uint64_t excess = size_ - std::min(size_, limit_);
  lacks_victims_ = excess > 0 && own + of_peers == 0;
  // Under an allkeys policy, an excess without victims consists of unfinished large writes. They become evictable when
  // they finish, so the keyspace does not count as full.
  full_ = lacks_victims_ && (limit.policy == EvictionPolicy::kNoEviction || is_volatile(limit.policy));
  own_bytes_ = static_cast<uint64_t>(own);
  peers_can_evict_ = of_peers > 0;
  own_excess_ = own > 0 ? excess : 0;
  if (own_excess_ > 0 && of_peers > 0) {
    const auto evicted = static_cast<double>(evicted_since_report_);
    const double here = (own + evicted) * fractions_.own, there = of_peers * fractions_.of_peers;
    const double share = here > 0 ? (static_cast<double>(excess) + evicted) * here / (here + there) : 0;
    own_excess_ = share > evicted ? std::min(excess, static_cast<uint64_t>(share - evicted) + 1) : 0;
  }
  const auto fallen = static_cast<int64_t>(before - std::min(before, size_));
  credit_ = size_ > limit_with_slack() ? std::min(credit_ + fallen / 2, kCreditMax) : 0;
}

uint64_t SizeBalance::limit_with_slack() const { return limit_ + limit_ / kSlackShare; }

void SizeBalance::record_written_bytes(uint64_t bytes) {
  unmeasured_ += bytes;
  credit_ -= static_cast<int64_t>(bytes);
}

void SizeBalance::let_one_write_pass() { credit_ = std::max<int64_t>(credit_, 1); }

bool SizeBalance::can_admit_writes() const {
  if (lacks_victims_) return unmeasured_ == 0;
  return size_ > limit_with_slack() ? credit_ > 0 : size_ + unmeasured_ <= limit_with_slack();
}

uint64_t SizeBalance::bytes_between_measurements() const {
  if (lacks_victims_) return 1;
  const uint64_t room = limit_ - std::min(limit_, size_);
  return std::max(std::min(limit_ / kWeighingShare, kWeighingBytesMax), room / 4);
}

}  // namespace cairn::server
