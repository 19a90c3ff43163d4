// How many replicas of a range belong in its primary zone, and how many in its standby zone.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace cairn::sharding {

struct ZoneQuotas {
  std::string primary = {}, standby = {};
  uint32_t in_primary = 0, in_standby = 0;
  bool is_synchronous = false;  // The primary's replicas are too few to commit a write.

  bool applies() const { return in_primary != 0; }  // False: the range has no primary zone.
  uint32_t of(std::string_view zone) const {
    if (zone == primary) return in_primary;
    return zone == standby ? in_standby : 0;
  }
  // Stands in for Crowding::zone_mates, for a replica that shares its zone with `mates` others. The first replica of a
  // zone costs least, then those within its quota, and then each further one. The primary wins a tie. Invariant: the
  // cost never falls with more mates, so moves that lower it come to an end.
  size_t cost(std::string_view zone, size_t mates) const {
    const size_t within_quota = mates == 0 ? 0 : 1;
    return 2 * (mates < of(zone) ? within_quota : 2 + mates - of(zone)) + (zone == primary ? 0 : 1);
  }
};

}  // namespace cairn::sharding
