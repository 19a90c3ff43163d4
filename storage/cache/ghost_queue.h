// Remembers which blocks have passed the cache by lately: the ghost queue of S3-FIFO.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <memory>

namespace cairn::storage {

// A hash table of fingerprints, each with the number of its passing. A full bucket forgets its oldest, and two blocks
// may share a fingerprint. Both are rare, and only change which block the cache takes. Its memory follows the blocks
// that the cache holds, however many pass by. Not thread safe.
class GhostQueue {
 public:
  // Makes the size suit a cache of so many blocks. A change of the size forgets all, and is rare.
  void fit(size_t blocks);
  void add(uint64_t block);
  void remove(uint64_t block);
  // Whether the block was added, and fewer than `window` others since.
  bool has(uint64_t block, size_t window) const;
  // Returns what it takes, or would take after fit(blocks) if that is more. So its owner makes room block by block.
  size_t claimed_bytes(size_t blocks) const { return std::max(size_, blocks) * sizeof(Bucket); }

 private:
  struct Ghost {
    uint32_t fingerprint;  // 0: the place is free.
    uint32_t passing;
  };
  using Bucket = std::array<Ghost, 4>;
  struct Free {
    void operator()(Bucket* buckets) const { std::free(buckets); }
  };

  Bucket& bucket_of(uint64_t hash) const { return buckets_[(hash >> 32) * size_ >> 32]; }
  Ghost* find(uint64_t hash) const;  // Null: it is not there.

  std::unique_ptr<Bucket[], Free> buckets_;
  size_t size_ = 0;
  uint32_t passings_ = 0;  // It wraps around.
};

}  // namespace cairn::storage
