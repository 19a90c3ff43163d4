// What must hold for the ranges that the system range records, after each of its entries.
#pragma once

#include <map>

#include "sharding/range_map.h"

namespace cairn::sharding {

// Returns the first broken invariant, or null. Every key of a keyspace that has ranges belongs to exactly one of them,
// and `map` leads to that one. A map with the descriptors of replicas may have gaps, and is not meant here.
const char* check_invariants(const RangeMap& map, const std::map<RangeId, RangeDescriptor>& ranges);

}  // namespace cairn::sharding
