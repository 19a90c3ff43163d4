// An allocator for pieces of memory that are added at the back and freed at either end. It gets its memory in chunks.
#pragma once

#include <algorithm>
#include <cstddef>
#include <memory>

#include "base/assert.h"
#include "base/lazy_queue.h"

namespace cairn::server {

// Invariant: a piece never moves, and an empty queue holds no memory. A piece must have at least one byte. Thread
// safety: none.
class ByteQueue {
 public:
  char* push_back(size_t bytes) {
    if (last_ == nullptr || bytes > last_->capacity - last_->end) add_chunk(bytes);
    last_->end += bytes;
    return last_->bytes.get() + last_->end - bytes;
  }
  // For pop_back() and pop_front(), `bytes` is the size with which the piece was pushed.
  void pop_back(size_t bytes) {
    CAIRN_ASSERT(bytes <= last_->end - last_->begin);
    last_->end -= bytes;
    if (last_->end > last_->begin) return;
    chunks_.pop_back();
    last_ = chunks_.empty() ? nullptr : &chunks_.back();
  }
  void pop_front(size_t bytes) {
    Chunk& first = chunks_.front();
    CAIRN_ASSERT(bytes <= first.end - first.begin);
    first.begin += bytes;
    if (first.begin < first.end) return;
    chunks_.pop_front();
    if (chunks_.empty()) last_ = nullptr;
  }
  void clear() {
    chunks_.clear();
    last_ = nullptr;
  }

 private:
  static constexpr size_t kFirstChunk = 4U << 10U, kChunkMax = 32U << 10U;
  struct Chunk {
    std::unique_ptr<char[]> bytes;  // NOLINT(*-avoid-c-arrays): its size is not known, and it is not initialised
    size_t capacity = 0;
    size_t begin = 0, end = 0;
  };

  [[gnu::noinline]] void add_chunk(size_t bytes) {
    const size_t capacity = std::max(bytes, last_ == nullptr ? kFirstChunk : std::min(2 * last_->capacity, kChunkMax));
    last_ = &chunks_.emplace_back(std::make_unique_for_overwrite<char[]>(capacity), capacity);  // NOLINT(*-c-arrays)
  }

  LazyQueue<Chunk> chunks_;
  Chunk* last_ = nullptr;
};

}  // namespace cairn::server
