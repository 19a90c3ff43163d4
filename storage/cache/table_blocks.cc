#include "storage/cache/table_blocks.h"

#include <utility>

#include "base/assert.h"

namespace cairn::storage {

TableBlocks::Slot& TableBlocks::add(uint32_t ordinal) {
  CAIRN_ASSERT(ordinal < blocks_ && find(ordinal) == nullptr);
  ++cached_;
  if (slots_.empty() || (!is_array() && size_t{cached_} * 2 > slots_.size())) resize_for(cached_);
  const size_t at = position_of(ordinal);
  if (!is_array()) ordinals_[at] = ordinal;
  return slots_[at];
}

// In a hash table, later entries move into the gap if their probes pass it. So no probe ends early.
void TableBlocks::remove(uint32_t ordinal) {
  CAIRN_ASSERT(find(ordinal) != nullptr);
  size_t gap = position_of(ordinal);
  if (!is_array()) {
    const auto steps = [&](size_t from, size_t to) { return to >= from ? to - from : to + slots_.size() - from; };
    for (size_t at = next_position(gap); slots_[at].present(); at = next_position(at)) {
      if (steps(home_of(ordinals_[at]), at) < steps(gap, at)) continue;
      slots_[gap] = slots_[at];
      places_[gap] = places_[at];
      ordinals_[gap] = ordinals_[at];
      gap = at;
    }
  }
  slots_[gap] = {};
  if (size_t{--cached_} * 8 < slots_.size()) resize_for(cached_);
}

// A new hash table is a quarter full, so many blocks have to come or go before the next one is made.
void TableBlocks::resize_for(uint32_t cached) {
  const bool array = size_t{cached} * 4 >= blocks_;
  const size_t size = array ? blocks_ : size_t{cached} * 4;
  const auto slots = std::exchange(slots_, std::vector<Slot>(size));
  const auto places = std::exchange(places_, std::vector<Place>(size));
  const auto ordinals = std::exchange(ordinals_, std::vector<uint32_t>(array ? 0 : size));
  for (size_t from = 0; from < slots.size(); ++from) {
    if (!slots[from].present()) continue;
    const uint32_t ordinal = ordinals.empty() ? static_cast<uint32_t>(from) : ordinals[from];
    const size_t to = position_of(ordinal);
    slots_[to] = slots[from];
    places_[to] = places[from];
    if (!array) ordinals_[to] = ordinal;
  }
}

}  // namespace cairn::storage
