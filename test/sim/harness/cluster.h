// Whole nodes in a world of their own, for a test that sends something and then waits for it.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "test/sim/invariants.h"
#include "test/sim/operator.h"
#include "test/sim/sim_node.h"

namespace cairn::sim {

// Every wait throws a Violation if an invariant breaks or a process ends by itself.
class Cluster {
 public:
  // No reply may take longer. It spans cluster.wait_for_leader.
  static constexpr Duration kPatience = 12 * kSecond;
  using Condition = std::function<bool()>;
  // What its connections want to know.
  struct Observer {
    virtual ~Observer() = default;
    virtual void output_ready(SimMachine& machine, uint64_t session) = 0;
    virtual void machine_gone(SimMachine& machine) = 0;
  };

  // The keyspace `default` has two ranges, and nothing moves or is scrubbed unless the test asks for it.
  static server::NodeOptions quiet_options();
  // Starts a node for each zone.
  Cluster(uint64_t seed, const server::NodeOptions& options, const std::vector<std::string>& zones, bool verbose);
  ~Cluster();

  World& world() { return world_; }
  Network& network() { return network_; }
  const std::vector<std::unique_ptr<SimMachine>>& machines() const { return machines_; }
  void observe(Observer& observer) { observers_.push_back(&observer); }
  void forget(Observer& observer) { std::erase(observers_, &observer); }

  bool run_until(const Condition& done, Duration limit);   // asks after every event
  bool poll_until(const Condition& done, Duration limit);  // asks every half millisecond
  void run_for(Duration time);
  void start(SimMachine& machine);
  void forget_leaders() { invariants_.forget_leaders(); }
  // Some leader has begun to hand its range over. That also happens unasked, a while after the range's owner returned.
  bool has_transferred_since(Instant since) const;
  bool has_transferred_since(Instant since, RangeId range) const;
  void set_wait_for_leader(Duration time = server::NodeOptions().wait_for_leader);  // on all nodes
  bool has_ended_since(const SimMachine& machine, Instant since) const;             // A process of that machine has.

  // Waits until all nodes run, no order is open, leaders are at home, and all replicas have everything.
  void settle();
  void catch_up(RangeId range);  // waits until its running replicas have everything, or for a moment
  // Checks the files of all manifests, that replicas are equal, and that no row is without an owner.
  void audit_files();
  void audit_rows();

  SimMachine& any_running(Random& random);
  SimMachine* machine_of(NodeId node);                           // null: it does not run
  SimMachine* leader_of(RangeId range);                          // null: none, as in a convergent range
  const server::Directory& directory();                          // of the leader of group 0, or else of some node
  server::Replica* replica(SimMachine& machine, RangeId range);  // null: it has none
  // The reply to a request of an operator. It stays empty until that has come.
  std::shared_ptr<std::string> ask(const server::Request& request);
  bool would_grant(const server::Request& request);  // within some seconds
  void have_granted(const server::Request& request);

 private:
  SimMachine& first_node();
  std::string unrest();
  bool caught_up(RangeId range);

  World world_;
  Network network_{world_};
  std::map<std::string, Instant> last_ends_;  // of processes, by address
  std::vector<std::unique_ptr<SimMachine>> machines_;
  Invariants invariants_{world_, machines_};
  Operator operator_{world_, machines_, nullptr};
  std::vector<Observer*> observers_;
  std::string death_;
  std::map<std::string, Instant> last_transfers_;  // The keys are the names of ranges in the log, such as "range 4".
};

}  // namespace cairn::sim
