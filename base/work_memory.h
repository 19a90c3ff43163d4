// Counts what one run of a command builds, and takes it from the node's MemoryBudget while it grows
// (docs/design/commands.md#memory).
#pragma once

#include <cstdint>
#include <string>

#include "base/memory_budget.h"

namespace cairn {

// Once a function returns false, the command is out of memory: it should stop soon, and its result is discarded. Only
// one thread may use an object at a time.
class WorkMemory {
 public:
  // A command that needs at most this much makes no reservation.
  static constexpr uint64_t kUncountedBytes = 256U << 10;

  explicit WorkMemory(MemoryBudget* budget) : budget_(MemoryBudget::or_unlimited(budget)) {}

  // Resets the counts for a new execution of a command, but keeps the current reservation.
  void begin() {
    reply_ = elements_ = effects_ = 0;
    growth_ = MemoryBudget::Growth::kGranted;
  }
  // A reply counts twice, because it is copied when its buffer grows and again when it is sent.
  bool set_reply(uint64_t bytes) {
    reply_ = 2 * bytes;
    return fits();
  }
  bool set_effects(uint64_t bytes) {
    effects_ = bytes;
    return fits();
  }
  bool add_elements(uint64_t bytes) {
    elements_ += bytes;
    return fits();
  }
  void drop_elements() { elements_ = 0; }

  bool lacks() const { return growth_ != MemoryBudget::Growth::kGranted; }
  bool must_wait() const { return growth_ == MemoryBudget::Growth::kMustWait; }
  // Returns the bytes to wait for before the command runs again. Requires: must_wait().
  uint64_t wanted_bytes() const { return wanted_; }
  std::string refuse() const { return budget_.refuse(MemoryConsumer::kCommands); }
  MemoryBudget& budget() const { return budget_; }
  MemoryReservation& turn() { return turn_; }

 private:
  bool fits() { return !lacks() && (needed() <= kUncountedBytes || try_grow_reservation()); }
  uint64_t needed() const { return reply_ + elements_ + effects_; }
  bool try_grow_reservation();

  MemoryBudget& budget_;
  MemoryReservation turn_;
  uint64_t reply_ = 0, elements_ = 0, effects_ = 0;
  uint64_t wanted_ = 0;
  MemoryBudget::Growth growth_ = MemoryBudget::Growth::kGranted;
};

}  // namespace cairn
