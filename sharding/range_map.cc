#include "sharding/range_map.h"

#include <algorithm>

#include "sharding/slot.h"

namespace cairn::sharding {

RangeMap::RangeMap(const std::map<RangeId, RangeDescriptor>& ranges, std::span<const RangeDescriptor* const> others) {
  std::vector<const RangeDescriptor*> all(others.begin(), others.end());
  for (const auto& [id, range] : ranges) all.push_back(&range);
  std::ranges::stable_sort(all, std::greater(), &RangeDescriptor::generation);
  std::map<KeyspaceId, std::map<uint32_t, Span>> by_last_slot;
  for (const RangeDescriptor* range : all) {
    auto& taken = by_last_slot[range->keyspace_id];
    const auto next = taken.lower_bound(range->first_slot);
    if (next != taken.end() && next->second.first_slot <= range->last_slot) continue;
    taken.emplace_hint(next, range->last_slot, Span{range->first_slot, range->last_slot, range->id, range->generation});
    ids_.push_back(range->id);
  }
  std::ranges::sort(ids_);
  for (const auto& [keyspace, taken] : by_last_slot) {
    Slots& slots = by_slot_[keyspace];
    uint32_t count = 0;
    for (const auto& [last_slot, span] : taken) {
      slots.spans.push_back(span);
      count += last_slot - span.first_slot + 1;
    }
    slots.covered = count == kSlots;
  }
}

std::span<const RangeMap::Span> RangeMap::spans(KeyspaceId keyspace) const {
  const auto found = by_slot_.find(keyspace);
  return found == by_slot_.end() ? std::span<const Span>() : found->second.spans;
}

const RangeMap::Span* RangeMap::span_at(KeyspaceId keyspace, uint32_t slot) const {
  const std::span<const Span> all = spans(keyspace);
  const auto found = std::ranges::lower_bound(all, slot, {}, &Span::last_slot);
  return found != all.end() && found->first_slot <= slot ? &*found : nullptr;
}

RangeId RangeMap::find(KeyPlace place) const {
  const Span* span = span_at(place.keyspace, place.slot);
  return span == nullptr ? RangeId{} : span->range;
}

bool RangeMap::covers(KeyspaceId keyspace) const {
  const auto found = by_slot_.find(keyspace);
  return found != by_slot_.end() && found->second.covered;
}

bool RangeMap::has(RangeId range) const { return std::ranges::binary_search(ids_, range); }

std::vector<RangeId> RangeMap::changed_since(const RangeMap& earlier) const {
  std::vector<RangeId> changed;
  for (const auto& [keyspace, slots] : earlier.by_slot_) {
    for (const Span& span : slots.spans) {
      const Span* now = span_at(keyspace, span.first_slot);
      if (now == nullptr || *now != span) changed.push_back(span.range);
    }
  }
  std::ranges::sort(changed);
  return changed;
}

}  // namespace cairn::sharding
