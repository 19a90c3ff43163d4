// Finds the node and the zone through which most commands of one range come (docs/operating/placement.md). The leader
// of the range keeps it. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/types.h"

namespace cairn::server {

// cluster.follow_clients_time has so many periods.
inline constexpr size_t kOriginPeriods = 4;

// Judges the counts of one period after another, by source. A source wins with clearly over 60 % of the commands, and
// loses with clearly under half of them. A share near such a limit would pass it by chance some day. So the winner
// changes only in the first periods of a load, and then again only when the load has clearly changed.
template <class Source>
class LastingMajority {
 public:
  using Counts = std::map<Source, uint64_t>;  // The empty source counts for the sum, and never wins.

  explicit LastingMajority(Source winner = {}) : winner_(std::move(winner)) {}
  void add(Counts period);
  const Source& winner() const { return winner_; }  // It is empty if no source has most of the commands.

 private:
  bool has_changed() const;
  void judge();

  Source winner_;
  std::vector<Counts> periods_;  // The newest one is first.
  size_t age_ = 0;               // So many periods have passed since the load began or changed.
  size_t quiet_ = 0;             // So many periods in a row had no command.
  Counts usual_;                 // The sum of the periods in which the present load was judged.
};

class ClientOrigins {
 public:
  struct Share {
    NodeId node;
    std::string zone;  // It is empty if the node has none, or if all nodes have the same.
    uint64_t commands = 0;
  };

  // A new leader begins with what the one before it has found.
  explicit ClientOrigins(NodeId node = {}, std::string zone = {}) : nodes_(node), zones_(std::move(zone)) {}

  struct Period {
    std::vector<Share> shares;
    uint64_t by_map = 0;  // The commands of cluster clients, which count for no node.
  };
  void add(const Period& period);
  NodeId node() const { return nodes_.winner(); }
  const std::string& zone() const { return zones_.winner(); }

 private:
  LastingMajority<NodeId> nodes_;
  LastingMajority<std::string> zones_;
};

}  // namespace cairn::server
