// Ranks a sample of keys by an eviction policy, and chooses the worst of them. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "server/commands/rows/size_limit.h"

namespace cairn::server {

inline constexpr size_t kSampledPerVictim = 4;

struct Victim {
  uint64_t rank = 0;  // The key with the highest rank is evicted first.
  RangeId range;
  std::string meta_key;
  uint64_t used_ms = 0;   // Under LRU and LFU: when the key was last used, by the clock of the KeyUseTable.
  uint64_t use_hash = 0;  // Under LRU and LFU: identifies the key in that table.
};

// Returns a higher rank for a better victim. Only LRU and LFU read `use`, and only the random policies `random`.
uint64_t eviction_rank(EvictionPolicy policy, KeyUse use, uint64_t expire_ms, uint64_t random);
// Keeps one in kSampledPerVictim of the sample, and at least one. The highest rank comes last.
void keep_best_victims(std::vector<Victim>& sample);
// Keeps the keys from this rank on, which may be none. The highest rank comes last.
void drop_below_rank(std::vector<Victim>& sample, uint64_t cutoff);

}  // namespace cairn::server
