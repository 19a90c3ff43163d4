// Counts what one run of a command builds, and takes it from the node's MemoryBudget while it grows
// (docs/design/commands.md#memory).
#pragma once

#include <cstdint>
#include <string>

#include "base/memory_budget.h"

namespace cairn {

// Once a function has returned false, the run lacks memory. It should stop soon, and its result is void.
// Thread safety: one thread at a time, any.
class WorkMemory {
 public:
  static constexpr uint64_t kUncountedBytes = 256U << 10;  // A run that needs no more takes no turn.

  explicit WorkMemory(MemoryBudget* budget) : budget_(MemoryBudget::or_unlimited(budget)) {}

  // A run begins. It keeps the turn that this object has.
  void begin() {
    reply_ = elements_ = effects_ = 0;
    growth_ = MemoryBudget::Growth::kGranted;
  }
  // A reply is copied once when it grows, and once on its way to the client.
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
  uint64_t wanted_bytes() const { return wanted_; }  // What the next run should wait for. Requires: must_wait().
  std::string refuse() const { return budget_.refuse(MemoryConsumer::kCommands); }
  MemoryBudget& budget() const { return budget_; }
  MemoryReservation& turn() { return turn_; }

 private:
  bool fits() { return !lacks() && (needed() <= kUncountedBytes || grow()); }
  uint64_t needed() const { return reply_ + elements_ + effects_; }
  bool grow();

  MemoryBudget& budget_;
  MemoryReservation turn_;
  uint64_t reply_ = 0, elements_ = 0, effects_ = 0;
  uint64_t wanted_ = 0;
  MemoryBudget::Growth growth_ = MemoryBudget::Growth::kGranted;
};

}  // namespace cairn
