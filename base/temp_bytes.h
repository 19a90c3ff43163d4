// Adds a byte count to a shared total, and subtracts it again in the destructor.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>

namespace cairn {

// Only one thread may use an object at a time. Any thread may read the total.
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
  std::shared_ptr<std::atomic<uint64_t>> sum_;  // Null if the bytes are not tracked.
  uint64_t bytes_ = 0;
};

}  // namespace cairn
