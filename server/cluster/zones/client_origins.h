// Finds the node and the zone through which most commands of one range come (docs/operating/placement.md). The leader
// of the range keeps it. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/types.h"

namespace cairn::server {

// The number of sampling periods into which cluster.follow_clients_time is divided.
inline constexpr size_t kOriginPeriods = 4;

// Finds the source (a node or a zone) that sends most commands, with hysteresis. A source becomes the winner with
// significantly over 60 % of the commands, and stops being it with significantly under 50 %. A share near a threshold
// would eventually cross it by chance, so the winner can change only in the first periods after the load has changed.
template <class Source>
class LastingMajority {
 public:
  using Counts = std::map<Source, uint64_t>;  // The empty source counts for the sum, and never wins.

  explicit LastingMajority(Source winner = {}) : winner_(std::move(winner)) {}
  void add(Counts period);
  const Source& winner() const { return winner_; }  // It is empty if no source has most of the commands.

 private:
  bool has_changed() const;
  void choose_winner();

  Source winner_;
  std::vector<Counts> periods_;  // The newest one is first.
  size_t age_ = 0;               // The number of periods since the load began or changed.
  size_t quiet_ = 0;             // The number of consecutive periods without a command.
  Counts usual_;                 // The baseline: the sum of the periods from which the winner was chosen.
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
  void record_period_traffic(const Period& period);
  NodeId node() const { return nodes_.winner(); }
  const std::string& zone() const { return zones_.winner(); }

 private:
  LastingMajority<NodeId> nodes_;
  LastingMajority<std::string> zones_;
};

}  // namespace cairn::server
