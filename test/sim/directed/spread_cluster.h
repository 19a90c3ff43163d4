// The cluster with which each directed life begins, and the steps that several lives take.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "test/sim/harness/connection.h"

namespace cairn::sim::directed {

// Group 0 and the two ranges of `default` have three different leaders, and a fourth node leads nothing.
class SpreadCluster {
 public:
  struct Range {
    RangeId id;
    SimMachine* leader = nullptr;
    std::string key;  // It lies in the range, and not in its first slot.
  };

  explicit SpreadCluster(Cluster& started);

  Cluster& cluster;
  Range low, high;
  SimMachine* system_leader = nullptr;
  SimMachine* bystander = nullptr;

 private:
  SimMachine* take(SimMachine* machine) { return taken_.emplace_back(machine); }
  SimMachine* take_free(const std::function<bool(SimMachine&)>& fits);
  Range spread(const std::string& key);

  std::vector<SimMachine*> taken_;
};

// A scenario that has missed its situation has tested nothing, so it fails.
void require_situation(bool reached, std::string_view situation);
void require_message(Cluster& cluster, std::string_view name);  // The status of every node must have this message.

// The machine stands still until `done` holds. What is sent to it meanwhile waits in order.
bool pause_until(Cluster& cluster, SimMachine& machine, const Cluster::Condition& done);

// Returns an EVAL that is too long for the loop. It takes the time that set_script_time() has set last.
Words long_script(const std::string& body, const Words& keys);
void set_script_time(Cluster& cluster, Duration time);

size_t count_ranges(Cluster& cluster);  // Counts the ranges of `default`.
// Returns the request that merges the two ranges of `default`, or splits its only one between the keys `b` and `a`.
server::Request next_reshape(Cluster& cluster);
void reshape(Cluster& cluster);  // Has next_reshape() carried out.

}  // namespace cairn::sim::directed
