#include "sharding/range_map_invariants.h"

namespace cairn::sharding {

const char* check_invariants(const RangeMap& map, const std::map<RangeId, RangeDescriptor>& ranges) {
  for (const auto& [id, range] : ranges) {
    // Of two ranges that overlap, a map has only one.
    if (!map.has(id)) return "two ranges overlap, or the map lacks one";
    const RangeMap::Span* span = map.span_at_start(range);
    if (span == nullptr || span->range != id || span->generation != range.generation)
      return "the map has an outdated descriptor of a range";
  }
  for (const auto& [id, range] : ranges) {
    if (!map.covers(range.keyspace_id)) return "the ranges of a keyspace leave a gap";
  }
  return nullptr;
}

}  // namespace cairn::sharding
