// Which replica of this node has a slot. Every command asks, mostly for another slot than the one before, so the table
// is small enough to stay in a CPU's cache.
#pragma once

#include <algorithm>
#include <bit>
#include <cstdint>
#include <span>
#include <vector>

#include "sharding/range_map.h"
#include "sharding/slot.h"

namespace cairn::server {

class Replica;

class LocalReplicaBySlot {
 public:
  // `replica_of(range)` returns the local replica of a range, or null.
  template <class ReplicaOf>
  LocalReplicaBySlot(std::span<const sharding::RangeMap::Span> spans, const ReplicaOf& replica_of) {
    uint32_t boundaries = sharding::kSlots;
    for (const auto& span : spans) boundaries |= span.first_slot | (span.last_slot + 1);
    shift_ = std::countr_zero(boundaries);
    places_.resize(sharding::kSlots >> shift_);
    for (const auto& span : spans) {
      std::fill(places_.begin() + (span.first_slot >> shift_), places_.begin() + (span.last_slot >> shift_) + 1,
                static_cast<uint16_t>(replicas_.size()));
      replicas_.push_back(replica_of(span.range));
    }
  }
  Replica* operator[](uint16_t slot) const { return replicas_[places_[slot >> shift_]]; }

 private:
  std::vector<Replica*> replicas_{nullptr};
  std::vector<uint16_t> places_;  // For each slot >> shift_, an index into `replicas_`.
  int shift_ = 0;                 // Every range begins at a multiple of 1 << shift_.
};

}  // namespace cairn::server
