// The ghost queue of S3-FIFO: remembers recently seen blocks that the cache does not hold.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <memory>

namespace cairn::storage {

// A hash table of block fingerprints with insertion numbers. A full bucket drops its oldest entry, and fingerprints may
// collide, but both only affect which blocks get cached. Its size is proportional to the cache. Not thread safe.
class GhostQueue {
 public:
  // Resizes the table for a cache of `blocks` blocks. An actual resize is rare, and drops all entries.
  void fit(size_t blocks);
  void add(uint64_t block);
  void remove(uint64_t block);
  // Whether the block was added, and fewer than `window` others since.
  bool has(uint64_t block, size_t window) const;
  // Returns the current memory use, or that after fit(blocks) if larger. This lets the cache free memory gradually
  // before a resize.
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
  uint32_t passings_ = 0;  // Counts insertions, and wraps around.
};

}  // namespace cairn::storage
