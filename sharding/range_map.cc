#include "sharding/range_map.h"

#include <algorithm>
#include <set>

#include "sharding/key_encoding.h"
#include "sharding/slot.h"

namespace cairn::sharding {

namespace {
using Span = RangeMap::Span;

// Spans that overlap count as equal.
struct Below {
  bool operator()(const Span& a, const Span& b) const {
    return a.last_slot < b.first_slot || (!a.end_key.empty() && a.end_key <= b.start_key);
  }
};

Span span_of(const RangeDescriptor& range) {
  Span span{range.first_slot, range.last_slot, range.id, range.generation};
  if (!is_ordered(range.keyspace_id)) return span;
  span.start_key = range.start_key;
  span.end_key = range.end_key;
  return span;
}

// Returns a span for searching that covers one row key in an ordered keyspace, or else one slot.
Span make_point_search_span(KeyspaceId keyspace, uint32_t slot, const std::string& row_key) {
  return is_ordered(keyspace) ? Span{0, 0, {}, 0, row_key, row_key + '\0'} : Span{slot, slot, {}, 0};
}

bool has_no_gaps(KeyspaceId keyspace, std::span<const Span> spans) {
  if (!is_ordered(keyspace)) {
    uint32_t count = 0;
    for (const Span& span : spans) count += span.last_slot - span.first_slot + 1;
    return count == kSlots;
  }
  const auto apart = [](const Span& a, const Span& b) { return a.end_key != b.start_key; };
  return spans.front().start_key == key_bound(keyspace, {}) && spans.back().end_key == ordered_end(keyspace) &&
         std::ranges::adjacent_find(spans, apart) == spans.end();
}
}  // namespace

RangeMap::RangeMap(const std::map<RangeId, RangeDescriptor>& ranges, std::span<const RangeDescriptor* const> others) {
  std::vector<const RangeDescriptor*> all(others.begin(), others.end());
  for (const auto& [id, range] : ranges) all.push_back(&range);
  std::ranges::stable_sort(all, std::greater(), &RangeDescriptor::generation);
  std::map<KeyspaceId, std::set<Span, Below>> taken;
  for (const RangeDescriptor* range : all) {
    if (taken[range->keyspace_id].insert(span_of(*range)).second) ids_.push_back(range->id);
  }
  std::ranges::sort(ids_);
  for (const auto& [keyspace, spans] : taken) {
    Slots& slots = by_slot_[keyspace];
    slots.spans.assign(spans.begin(), spans.end());
    slots.covered = has_no_gaps(keyspace, slots.spans);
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

const RangeMap::Span* RangeMap::overlapping(KeyspaceId keyspace, const Span& wanted) const {
  const std::span<const Span> all = spans(keyspace);
  const auto found = std::lower_bound(all.begin(), all.end(), wanted, Below());
  return found != all.end() && !Below()(wanted, *found) ? &*found : nullptr;
}

const RangeMap::Span* RangeMap::span_at_start(const RangeDescriptor& range) const {
  return overlapping(range.keyspace_id, make_point_search_span(range.keyspace_id, range.first_slot, range.start_key));
}

const RangeMap::Span* RangeMap::span_behind(const RangeDescriptor& range) const {
  return overlapping(range.keyspace_id, make_point_search_span(range.keyspace_id, range.last_slot + 1, range.end_key));
}

const RangeMap::Span* RangeMap::span_below(KeyspaceId ordered, std::string_view bound) const {
  const std::span<const Span> all = spans(ordered);
  const auto found = std::ranges::lower_bound(all, bound, std::less<>(), &Span::end_key);
  return found != all.end() && found->start_key < bound ? &*found : nullptr;
}

std::optional<RangeId> RangeMap::locate(KeyPlace place, std::string_view key) const {
  const KeyspaceId keyspace = place.keyspace;
  const Span* span = is_ordered(keyspace)
                         ? overlapping(keyspace, make_point_search_span(keyspace, 0, key_bound(keyspace, key)))
                         : span_at(keyspace, place.slot);
  return span == nullptr ? std::nullopt : std::optional(span->range);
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
      const Span* now = overlapping(keyspace, span);
      if (now == nullptr || *now != span) changed.push_back(span.range);
    }
  }
  std::ranges::sort(changed);
  return changed;
}

}  // namespace cairn::sharding
