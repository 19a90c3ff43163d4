// Which replica of this node has a slot. Every command asks, mostly for another slot than the one before, so the table
// is small enough to stay in a processor's cache.
#pragma once

#include <algorithm>
#include <bit>
#include <cstdint>
#include <vector>

#include "sharding/slot.h"

namespace cairn::server {

class Replica;

class SlotReplicas {
 public:
  // `replica_of`: of a slot; null: this node has none.
  template <class ReplicaOf>
  void assign(const ReplicaOf& replica_of) {
    replicas_.assign(1, nullptr);
    std::vector<uint16_t> by_slot(sharding::kSlots);
    uint32_t boundaries = sharding::kSlots;
    for (uint32_t slot = 0; slot < sharding::kSlots; ++slot) {
      by_slot[slot] = place_of(replica_of(static_cast<uint16_t>(slot)));
      if (slot > 0 && by_slot[slot] != by_slot[slot - 1]) boundaries |= slot;
    }
    shift_ = std::countr_zero(boundaries);
    places_.clear();
    for (uint32_t slot = 0; slot < sharding::kSlots; slot += 1u << shift_) places_.push_back(by_slot[slot]);
  }
  // After assign().
  Replica* operator[](uint16_t slot) const { return replicas_[places_[slot >> shift_]]; }

 private:
  uint16_t place_of(Replica* replica) {
    if (replica == nullptr) return 0;
    if (replicas_.back() != replica) {
      const auto known = std::find(replicas_.begin(), replicas_.end(), replica);
      if (known != replicas_.end()) return static_cast<uint16_t>(known - replicas_.begin());
      replicas_.push_back(replica);
    }
    return static_cast<uint16_t>(replicas_.size() - 1);
  }

  std::vector<Replica*> replicas_;  // the first one is null
  std::vector<uint16_t> places_;    // by slot >> shift_
  int shift_ = 0;                   // every range begins at a multiple of 1 << shift_
};

}  // namespace cairn::server
