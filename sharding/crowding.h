// Measures how many replicas of a range share a failure domain.
#pragma once

#include <compare>
#include <cstddef>

namespace cairn::sharding {

// Counts the other replicas in the same zone and on the same machine as one replica. Lower is safer, and zones are
// compared first.
struct Crowding {
  size_t zone_mates = 0;
  size_t machine_mates = 0;

  // Counts the replica on `other` if it shares a zone or machine with `node`. Empty names never match.
  template <class Node>
  void add(const Node& node, const Node& other) {
    zone_mates += !node.zone.empty() && node.zone == other.zone ? 1 : 0;
    machine_mates += !node.machine.empty() && node.machine == other.machine ? 1 : 0;
  }
  friend auto operator<=>(const Crowding&, const Crowding&) = default;
};

}  // namespace cairn::sharding
