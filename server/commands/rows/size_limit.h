// The size limit of a keyspace, and the policy by which its keys are evicted (docs/using/cache.md). Pure.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/commands/rows/storage_refusal.h"

namespace cairn::server {

// The numbers are stored, and must not change.
enum class EvictionPolicy : uint8_t {
  kNoEviction,
  kAllKeysLru,
  kAllKeysLfu,
  kAllKeysRandom,
  kVolatileLru,
  kVolatileLfu,
  kVolatileRandom,
  kVolatileTtl,
};
inline constexpr std::array<std::string_view, 8> kEvictionPolicyNames{"noeviction",      "allkeys-lru",  "allkeys-lfu",
                                                                      "allkeys-random",  "volatile-lru", "volatile-lfu",
                                                                      "volatile-random", "volatile-ttl"};
constexpr std::string_view to_string(EvictionPolicy policy) {
  return kEvictionPolicyNames.at(static_cast<size_t>(policy));
}
std::optional<EvictionPolicy> parse_eviction_policy(std::string_view name);  // The name may be in any case.

constexpr bool is_lru(EvictionPolicy policy) {
  return policy == EvictionPolicy::kAllKeysLru || policy == EvictionPolicy::kVolatileLru;
}
constexpr bool is_lfu(EvictionPolicy policy) {
  return policy == EvictionPolicy::kAllKeysLfu || policy == EvictionPolicy::kVolatileLfu;
}
constexpr bool tracks_uses(EvictionPolicy policy) { return is_lru(policy) || is_lfu(policy); }
// Whether the policy evicts only keys that have an expiry.
constexpr bool is_volatile(EvictionPolicy policy) { return policy >= EvictionPolicy::kVolatileLru; }

struct SizeLimit {
  uint64_t max_bytes = 0;  // The most that the rows of one copy may weigh. 0: there is no limit.
  EvictionPolicy policy = EvictionPolicy::kNoEviction;
  friend bool operator==(const SizeLimit&, const SizeLimit&) = default;
};

// Whether a keyspace with this limit may lose any of its keys at any time.
constexpr bool is_cache(const SizeLimit& limit) {
  return limit.max_bytes != 0 && limit.policy != EvictionPolicy::kNoEviction && !is_volatile(limit.policy);
}

// What one CONFIG SET names. The rest of the limit stays as it is.
struct SizeLimitChange {
  std::optional<uint64_t> max_bytes = std::nullopt;
  std::optional<EvictionPolicy> policy = std::nullopt;

  SizeLimit applied_to(const SizeLimit& limit) const {
    return {max_bytes.value_or(limit.max_bytes), policy.value_or(limit.policy)};
  }
  std::string encode() const;
  static std::optional<SizeLimitChange> decode(std::string_view bytes);
};

// What an evaluation knows of the size limit of its keyspace.
struct CacheState {
  EvictionPolicy policy = EvictionPolicy::kNoEviction;
  uint64_t evicts_above_bytes = 0;  // The limit, if the policy evicts. Otherwise 0.
  bool limited = false;
  bool full = false;  // The keyspace is above its limit, and none of its keys can be evicted.
  // These three concern the disk. They are current only for scripts and for EXEC.
  StorageRefusal storage_refusal = StorageRefusal::kNone;
  bool may_finish = false;  // A script that has begun with a deletion may add data all the same.
  bool took_room = false;   // The evaluation has run a command that adds data.
};

// How a key has been used, as the leader of its range has seen it.
struct KeyUse {
  uint64_t idle_ms = 0;
  uint8_t frequency = 0;  // This is the logarithmic counter of Redis.
};

// Parses a size with the units of Redis, where 1k is 1000 bytes and 1kb is 1024.
bool parse_memory(std::string_view text, uint64_t& bytes);
std::string human_bytes(uint64_t bytes);  // Writes a size as INFO does, such as 1.50M.

}  // namespace cairn::server
