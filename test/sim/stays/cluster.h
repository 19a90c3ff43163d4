// The nodes of one life with lasting faults, and the keyspace in which its clients work.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <stdexcept>
#include <string>
#include <vector>

#include "consensus/protocol.h"
#include "test/sim/invariants.h"
#include "test/sim/sim_node.h"
#include "test/sim/stays/wires.h"

namespace cairn::sim::stays {

// A violation after which the life cannot go on.
struct Breakdown : std::runtime_error {
  using std::runtime_error::runtime_error;
};

struct Shape {
  size_t nodes = 3;  // Every range has a copy on each node.
  uint32_t ranges = 3;
  consensus::Protocol protocol = consensus::Protocol::kRaft;
  bool resting = false;
  bool long_probation = false;
  // The leaders are wanted on these nodes, in the order of preference. Either the keyspace names their zones, or most
  // clients are at the one node.
  std::vector<size_t> wanted_leaders = {};
  bool names_zones = false;
  bool has_feed = false;  // Its stream lies in `default`.
  bool gathers = false;   // Half of the commands span ranges, so the leaders come together on any one node.

  bool has_most_clients(size_t node) const { return follows_clients() && wanted_leaders.front() == node; }
  bool follows_clients() const { return !wanted_leaders.empty() && !names_zones; }
};

inline constexpr uint32_t kKeyspaceNumber = 20;
inline constexpr Duration kFollowTime = 4 * kSecond;  // This is cluster.follow_clients_time where leaders follow.

std::string seconds_text(Instant time);
// Returns the messages that the admin API would show. The status is "ok" if there are none.
std::vector<server::HealthMessage> status_of(server::Node& node);

// Nodes are known by their index. Every wait throws a Breakdown if an invariant breaks.
class Cluster {
 public:
  Cluster(World& world, const Shape& shape);
  ~Cluster();

  World& world() { return world_; }
  Network& network() { return network_; }
  Wires& wires() { return wires_; }
  const Shape& shape() const { return shape_; }
  size_t size() const { return machines_.size(); }
  std::vector<std::unique_ptr<SimMachine>>& machines() { return machines_; }
  SimMachine& machine(size_t node) { return *machines_[node]; }
  NodeId id_of(size_t node) const { return ids_[node]; }
  std::string name_of(size_t node) const;  // The name has the address and the id, which may differ.

  void form();  // Starts the nodes, creates the keyspace, and waits until the planner has ended its work.
  bool leads_keyspace(const std::vector<size_t>& nodes);  // Whether each range of the keyspace is led by one of them.
  bool has_leaders_together();
  void run_for(Duration time);
  bool run_until(const std::function<bool()>& done, Duration limit);  // It asks every 50 ms.
  void every(Duration period, std::function<void()> task);            // The first call comes after one period.

  std::function<void(size_t node)> before_end;  // The process of the node is about to go.

 private:
  server::NodeOptions draw_options();
  void add_machine(server::NodeOptions options);
  void await(std::string_view what, const std::function<std::string(server::Node&)>& obstacle);
  void ask_for_keyspace();

  World& world_;
  const Shape shape_;
  Network network_{world_};
  Wires wires_{world_, network_};
  std::vector<std::unique_ptr<SimMachine>> machines_;
  Invariants invariants_{world_, machines_};
  std::vector<NodeId> ids_;
};

}  // namespace cairn::sim::stays
