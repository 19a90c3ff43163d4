// A cluster of whole nodes in three zones, on which `cairn-sim --sizes` counts messages and times failures.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "test/sim/harness/cluster.h"

namespace cairn::sim::sizes {

// The planner replaces a node after this silence. The default is half an hour.
inline constexpr Duration kReplaceAfter = 3 * kSecond;

struct Shape {
  uint32_t nodes = 0;
  uint32_t ranges = 0;
  bool all_to_all = false;  // No link rests.
};

// What all nodes together have done since their start.
struct Totals {
  Instant at = 0;
  uint64_t heartbeats = 0;  // The replies count too.
  uint64_t reports = 0;     // These are the reports about health and about ranges.
  uint64_t frames = 0, bytes = 0;
  uint64_t system_writes = 0;  // The entries that the system range has committed.
  uint64_t system_bytes = 0;   // The bytes of the consensus messages of the system range.
  uint64_t moves = 0;          // The moves that the planner has ordered.
  Totals operator-(const Totals& earlier) const;
};

struct Recovery {
  Duration until_served = 0;  // From the loss until a client has read a key of each range that had its leader there.
  Totals until_whole;         // From the loss until every range has its copies. It is empty if too few nodes are left.
};

// Every function throws a Violation if the cluster does not get there in time, or loses a key.
class SizedCluster {
 public:
  SizedCluster(uint64_t seed, Shape shape, bool verbose);

  Totals form();  // Starts the nodes, and returns when the planner has ended its work.
  // Writes a key into every range, and lets every node ask all others for INFO, as a monitor does.
  void use();
  Totals idle_for(Duration time);  // It first waits until the nodes have come to rest.
  uint64_t system_range_bytes();
  // The nodes fall silent, as after a loss of power. No connection is refused, so only timeouts can tell.
  Recovery lose_node();
  Recovery lose_zone();  // This is the zone of the leader of the system range.
  void check_keys();

 private:
  void count(std::string_view frame);
  Totals totals();
  void await(std::string_view what, const Cluster::Condition& done);
  Totals await_planner();
  std::map<RangeId, SimMachine*> leaders() const;
  server::Node* system_leader() const;
  bool is_whole() const;
  SimMachine& survivor() const;
  std::string run(SimMachine& machine, const std::string& commands);
  void read(const std::vector<RangeId>& ranges);
  Recovery lose(const std::vector<SimMachine*>& machines);

  const Shape shape_;
  Totals totals_;
  std::set<const SimMachine*> lost_;
  std::set<NodeId> lost_nodes_;
  std::map<RangeId, std::string> keys_;
  Cluster cluster_;
};

}  // namespace cairn::sim::sizes
