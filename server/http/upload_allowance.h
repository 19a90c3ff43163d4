// Bounds the memory of the large request bodies that the admin port is receiving.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>

#include "base/memory_budget.h"

namespace cairn::server {

// An upload is a request that may be large and slow: a remote write of Prometheus. Only the bytes that have arrived
// count, because a sender may stall.
//
// Thread safety: the HTTP server's loop.
class UploadAllowance {
 public:
  static constexpr uint64_t kBytesMax = uint64_t{128} << 20;

  explicit UploadAllowance(MemoryBudget& budget) : budget_(budget.shared_from_this()) {}

  // Lets an upload that has `held` bytes grow by `more`. One that is alone may always grow, so that a node with little
  // memory still makes progress.
  bool try_grow(uint64_t held, uint64_t more) {
    const uint64_t all = memory_.bytes() + more;
    if (all > kBytesMax) return false;
    const uint64_t granted = memory_.bytes() == held ? all : MemoryBudget::kSmallBytes;
    return budget_->try_reserve(memory_, MemoryConsumer::kQueries, all, granted);
  }
  void release(uint64_t held) { budget_->reserve(memory_, MemoryConsumer::kQueries, memory_.bytes() - held); }

 private:
  const std::shared_ptr<MemoryBudget> budget_;
  MemoryReservation memory_;
};

}  // namespace cairn::server
