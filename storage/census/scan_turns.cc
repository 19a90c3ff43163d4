#include "storage/census/scan_turns.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace cairn::storage {
namespace {
constexpr Duration kRestsOfScan = 4;  // The pause after a scan is this many times its duration.
// Caps the pause, so that a scan prolonged by a disk or process stall does not delay the others for long.
constexpr Duration kScanRestMax = 60 * kSecond;
constexpr size_t kUrgentScansMax = 2;
}  // namespace

void ScanTurns::enqueue_scan(uint64_t bytes, Begin begin) {
  waiting_.emplace(begun_bytes_ + bytes, Waiting{bytes, std::move(begin)});
  start_next_scan();
}

void ScanTurns::enqueue_urgent_scan(Begin begin) {
  urgent_.push_back(std::move(begin));
  start_waiting_urgent_scans();
}

void ScanTurns::finish_urgent_and_start_next() {
  CAIRN_ASSERT(urgent_running_ > 0);
  --urgent_running_;
  start_waiting_urgent_scans();
}

void ScanTurns::start_waiting_urgent_scans() {
  while (urgent_running_ < kUrgentScansMax && !urgent_.empty()) {
    Begin begin = std::move(urgent_.front());
    urgent_.pop_front();
    if (begin()) ++urgent_running_;
  }
}

bool ScanTurns::try_take_idle_scan_slot() {
  if (holder_ != Holder::kNobody) return false;
  holder_ = Holder::kUrgent;
  return true;
}

void ScanTurns::release_slot_and_start_next() {
  CAIRN_ASSERT_MSG(holder_ != Holder::kNobody, "only the scan that has the turn ends it");
  const Instant now = clock_.now();
  if (holder_ == Holder::kQueued) rests_until_ = now + std::min(kRestsOfScan * (now - began_), kScanRestMax);
  holder_ = Holder::kNobody;
  start_next_scan();
}

void ScanTurns::start_next_scan() {
  while (holder_ == Holder::kNobody && !waiting_.empty()) {
    began_ = clock_.now();
    if (began_ < rests_until_) {
      if (std::exchange(is_armed_, true)) return;
      loop_.run_after(rests_until_ - began_, [weak = std::weak_ptr(self_)] {
        const auto self = weak.lock();
        if (!self) return;
        (*self)->is_armed_ = false;
        (*self)->start_next_scan();
      });
      return;
    }
    Waiting next = std::move(waiting_.extract(waiting_.begin()).mapped());
    begun_bytes_ += next.bytes + 1;
    holder_ = Holder::kQueued;
    if (!next.begin()) holder_ = Holder::kNobody;
  }
}

}  // namespace cairn::storage
