// Remembers when keys were last used, and about how often, for the policies LRU and LFU. Reads must not write rows, so
// this is kept only in the memory of the node that leads a key's range. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <vector>

#include "base/random.h"
#include "base/types.h"
#include "server/commands/rows/size_limit.h"

namespace cairn::server {

// A set-associative table that is addressed by a hash of the key. A full bucket forgets the entry that was used longest
// ago. An entry outlives its key, so a key that is evicted and written again keeps its frequency. About one lookup in a
// thousand takes the entry of another key.
// Thread safety: on the range loop.
class KeyUseTable {
 public:
  static constexpr size_t kBytesMax = size_t{64} << 20U;
  static constexpr uint8_t kFirstFrequency = 5;  // A new key begins here, as in Redis.
  using Stamp = uint32_t;                        // A time in units of 10 ms. It wraps after 497 days.

  size_t bytes() const { return buckets_.size() * sizeof(Bucket); }  // 0 until reserve() is called.
  // Bounds bytes(), to no less than 64 KiB and no more than kBytesMax. A larger table shrinks at once.
  void set_bytes_max(size_t bytes);
  // Grows the table for so many keys and some that were evicted, as far as it may.
  void reserve(uint64_t keys);
  void release() { buckets_ = std::vector<Bucket>(); }

  // The table reads no clock, so that a use costs little. Its owner tells it the time.
  void set_time(Instant now);
  Stamp now() const { return now_; }
  uint64_t now_ms() const;

  // The functions from here on require bytes() > 0.
  void record_access(uint64_t hash);
  void put(uint64_t hash, KeyUse use);
  std::optional<KeyUse> find(uint64_t hash) const;
  void prefetch(uint64_t hash) const { __builtin_prefetch(&buckets_[hash & (buckets_.size() - 1)]); }
  // Returns the use of a key that was written at `stamp`, and has not been used since.
  KeyUse unused_since(Stamp stamp) const { return idle_time_and_frequency({kFirstFrequency, stamp}); }

 private:
  struct Entry {
    uint32_t tag_and_frequency = 0;  // The lowest 8 bits are the frequency. 0: the entry is free.
    Stamp used = 0;
    uint32_t tag() const { return tag_and_frequency >> 8U; }
  };
  struct alignas(64) Bucket {
    std::array<Entry, 8> entries;
  };

  // Returns the entry of the key, or else the one that it replaces.
  Entry& find_or_replace_entry(uint64_t hash);
  KeyUse idle_time_and_frequency(const Entry& entry) const;
  void resize(size_t buckets);

  std::vector<Bucket> buckets_;  // Their number is 0 or a power of two.
  size_t buckets_max_ = kBytesMax / sizeof(Bucket);
  Stamp now_ = 0;
  SeededRandom random_{1};
};

}  // namespace cairn::server
