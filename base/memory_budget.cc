#include "base/memory_budget.h"

#include <algorithm>

#include "base/assert.h"

namespace cairn {

MemoryReservation& MemoryReservation::operator=(MemoryReservation&& other) noexcept {
  release();
  budget_ = std::move(other.budget_);
  consumer_ = other.consumer_;
  admitted_ = std::exchange(other.admitted_, false);
  bytes_ = std::exchange(other.bytes_, 0);
  return *this;
}

void MemoryReservation::release() {
  if (std::exchange(admitted_, false)) --budget_->admitted_;
  if (bytes_ != 0) budget_->account(consumer_).reserved -= std::exchange(bytes_, 0);
}

MemoryBudget& MemoryBudget::or_unlimited(MemoryBudget* budget) {
  if (budget != nullptr) return *budget;
  static const auto unlimited = std::make_shared<MemoryBudget>(kUnlimited);
  return *unlimited;
}

uint64_t MemoryBudget::used(MemoryConsumer consumer) const {
  return account(consumer).measured + account(consumer).reserved;
}

uint64_t MemoryBudget::used() const { return committed() + (cache_yields_ ? used(MemoryConsumer::kBlockCache) : 0); }

uint64_t MemoryBudget::committed() const {
  uint64_t bytes = 0;
  for (const Account& one : accounts_) {
    if (!cache_yields_ || &one != &account(MemoryConsumer::kBlockCache)) bytes += one.measured + one.reserved;
  }
  return bytes;
}

uint64_t MemoryBudget::left() const { return total_ - std::min(total_, committed() + total_ / 16); }

void MemoryBudget::reserve(MemoryReservation& reservation, MemoryConsumer consumer, uint64_t bytes) {
  if (!reservation.budget_) {
    reservation.budget_ = shared_from_this();
    reservation.consumer_ = consumer;
  }
  CAIRN_ASSERT(reservation.budget_.get() == this && reservation.consumer_ == consumer);
  account(consumer).reserved += bytes - std::exchange(reservation.bytes_, bytes);  // modulo 2^64
}

bool MemoryBudget::try_reserve(MemoryReservation& reservation, MemoryConsumer consumer, uint64_t bytes) {
  if (bytes > std::max(reservation.bytes(), kSmallBytes)) {
    const uint64_t more = bytes - reservation.bytes();
    if (account(consumer).reserved + more > total_ / 8 && more > left()) return false;
  }
  reserve(reservation, consumer, bytes);
  return true;
}

std::string MemoryBudget::refuse(MemoryConsumer consumer) {
  ++account(consumer).refusals;
  return "OOM the node's memory.budget of " + std::to_string(total_) + " bytes has no more room for " +
         std::string(kMemoryConsumerNames.at(static_cast<size_t>(consumer))) + "; nothing was changed";
}

bool MemoryBudget::has_room_for(MemoryConsumer consumer, uint64_t bytes) const {
  if (total_ == kUnlimited || admitted_ < 2) return true;
  return account(consumer).reserved + bytes <= total_ / 16 && !exhausted();
}

void MemoryBudget::admit(MemoryConsumer consumer, uint64_t bytes, Start start) {
  if (waiting_.empty() && has_room_for(consumer, bytes)) return begin({consumer, bytes, std::move(start)});
  ++account(consumer).waits;
  waiting_.push_back({consumer, bytes, std::move(start)});
}

void MemoryBudget::admit_waiting() {
  while (!waiting_.empty() && has_room_for(waiting_.front().consumer, waiting_.front().bytes)) {
    Waiting next = std::move(waiting_.front());
    waiting_.pop_front();
    begin(std::move(next));
  }
}

void MemoryBudget::begin(Waiting work) {
  MemoryReservation reservation;
  reserve(reservation, work.consumer, work.bytes);
  reservation.admitted_ = true;
  ++admitted_;
  work.start(std::move(reservation));
}

}  // namespace cairn
