// What a cluster owes its clients and its operator while a fault lasts.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "test/sim/stays/faults.h"
#include "test/sim/stays/load.h"
#include "test/sim/stays/watch.h"

namespace cairn::sim::stays {

struct Window {
  Instant from = 0, to = 0;
  bool has(Instant time) const { return from <= time && time < to; }
};

// Each function judges what was recorded in a window of time. A demand keeps only its first evidence.
class Demands {
 public:
  Demands(Cluster& cluster, const Faults& faults, const Load& load, const Watch& watch)
      : cluster_(cluster), faults_(faults), load_(load), watch_(watch) {}

  void no_errors(Window window);
  // Returns the evidence that healthy nodes were much slower in `window` than in `usual`, or nothing.
  std::string slowness(Window window, Window usual) const;
  void always_ok(Window window);
  void blames_nobody(Window window);
  void true_status(Window window);
  // Whoever has been refused or held for five seconds finds a cause in the status. Returns whether anybody was.
  bool names_causes_of_refusals();
  void says(std::string_view message_name, Window window);
  void true_readiness(Window window);
  void rest(Window window);
  void logs_keep_their_length(Window window);

  void miss(std::string_view demand, std::string evidence);
  const std::map<std::string, std::string, std::less<>>& missed() const { return missed_; }  // It maps to evidence.

 private:
  void one_master(Window window);
  using Samples = std::vector<const Sample*>;
  Samples samples_in(Window window) const;
  Samples samples_of(size_t node, Window window) const;
  std::vector<size_t> healthy_nodes() const;
  std::string where(const Sample& sample) const;
  bool counts_as_failure(const Exchange& exchange) const;
  std::vector<Duration> latencies(size_t node, Window window) const;

  std::vector<Window> times_of_refusals(size_t node) const;
  void not_ok_beside_failures(Window window);
  void names(const Fault& fault, size_t observer, Window window);
  void blames_no_healthy_node(const Sample& sample);
  bool keeps_failing(size_t node, Window window) const;
  void keeps_ranges(const Sample& before, const Sample& after);
  void logs_little(size_t node, Window window);

  Cluster& cluster_;
  const Faults& faults_;
  const Load& load_;
  const Watch& watch_;
  std::map<std::string, std::string, std::less<>> missed_;
};

}  // namespace cairn::sim::stays
