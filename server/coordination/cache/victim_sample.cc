#include "server/coordination/cache/victim_sample.h"

#include <algorithm>
#include <functional>

namespace cairn::server {

uint64_t eviction_rank(EvictionPolicy policy, KeyUse use, uint64_t expire_ms, uint64_t random) {
  constexpr unsigned kIdleBits = 48;
  if (is_lru(policy)) return use.idle_ms;
  if (is_lfu(policy)) return uint64_t{static_cast<uint8_t>(UINT8_MAX - use.frequency)} << kIdleBits | use.idle_ms;
  return policy == EvictionPolicy::kVolatileTtl ? ~expire_ms : random;
}

void keep_best_victims(std::vector<Victim>& sample) {
  const auto end = sample.begin() + static_cast<ptrdiff_t>((sample.size() + kSampledPerVictim - 1) / kSampledPerVictim);
  std::ranges::nth_element(sample, end, std::greater<>(), &Victim::rank);
  sample.erase(end, sample.end());
  std::ranges::sort(sample, {}, &Victim::rank);
}

void drop_below_rank(std::vector<Victim>& sample, uint64_t cutoff) {
  std::erase_if(sample, [cutoff](const Victim& victim) { return victim.rank < cutoff; });
  std::ranges::sort(sample, {}, &Victim::rank);
}

}  // namespace cairn::server
