// How much a copy of a range shares its fate with the other copies. Pure.
#pragma once

#include <compare>
#include <cstddef>

namespace cairn::sharding {

// Counts the other copies in the zone and on the machine of one copy. Less is safer, and zones count first.
struct Crowding {
  size_t zone_mates = 0;
  size_t machine_mates = 0;

  // Counts the copy on `other` for the copy on `node`. A node that names no zone or machine shares it with nobody.
  template <class Node>
  void add(const Node& node, const Node& other) {
    zone_mates += !node.zone.empty() && node.zone == other.zone ? 1 : 0;
    machine_mates += !node.machine.empty() && node.machine == other.machine ? 1 : 0;
  }
  friend auto operator<=>(const Crowding&, const Crowding&) = default;
};

}  // namespace cairn::sharding
