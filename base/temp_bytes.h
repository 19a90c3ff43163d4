// A number of bytes that counts in a shared sum for as long as its owner lives.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>

namespace cairn {

// Thread safety: one thread at a time; the sum: any.
class TempBytes {
 public:
  TempBytes() = default;
  explicit TempBytes(std::shared_ptr<std::atomic<uint64_t>> sum) : sum_(std::move(sum)) {}
  TempBytes(TempBytes&& other) noexcept : sum_(std::move(other.sum_)), bytes_(std::exchange(other.bytes_, 0)) {}
  TempBytes& operator=(TempBytes&& other) noexcept {
    set(0);
    sum_ = std::move(other.sum_);
    bytes_ = std::exchange(other.bytes_, 0);
    return *this;
  }
  ~TempBytes() { set(0); }
  void set(uint64_t bytes) {
    if (sum_ != nullptr) sum_->fetch_add(bytes - bytes_, std::memory_order_relaxed);  // modulo 2^64
    bytes_ = bytes;
  }

 private:
  std::shared_ptr<std::atomic<uint64_t>> sum_;  // null: nobody asks
  uint64_t bytes_ = 0;
};

}  // namespace cairn
