// Measures the ranges that this node leads, tells the other nodes what has changed, and keeps what they tell.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "server/cluster/planner/workload_history.h"
#include "server/cluster/wire/range_facts.h"
#include "server/node/duties/client_origin_watch.h"
#include "server/node/duties/node_part.h"
#include "server/replica/commit/load_sample.h"

namespace cairn::server {

class NodeHealthMonitor;

class RangeStatsReporter : NodePart {
 public:
  // A node's reported zone and machine, and whether its event loop is saturated (see LoopRelief).
  struct Location {
    std::string zone, machine;
    bool loop_is_full = false;
  };

  RangeStatsReporter(const NodePart& part, const NodeHealthMonitor& health) : NodePart(part), health_(health) {}

  void tick(Instant now);
  void on_frame(NodeId from, std::string_view frame);
  void met() { tell_all_at_ = 0; }  // A peer is reachable again or has restarted, so all facts are sent again.

  const FactsByRange& facts() const { return facts_; }
  const std::map<NodeId, Location>& locations() const { return locations_; }
  const WorkloadHistory& traffic() const { return traffic_; }
  uint64_t version() const { return version_; }  // Rises whenever facts(), locations() or traffic() may have changed.

 private:
  struct Measured {
    Instant at = 0;
    LoadSample::Counts counts;
    Instant too_large_until = 0;
    Instant hot_since = kNever;
    Term term;
    RangeFacts told;
    ClientOriginWatch::Watched clients;
  };
  void measure_and_collect_changes(Replica& replica, Instant now, FactsByRange& changed_facts);
  void measure_rates(Replica& replica, Measured& known, Instant now, RangeFacts& facts) const;
  void inherit_last_reported_rates(const sharding::RangeDescriptor& shape, RangeFacts& facts) const;
  TransactionTallies take_transaction_counts();
  void add_transactions_to_range_load(NodeId origin, const TransactionTallies& tallies);
  void record_keyspace_traffic_sample(Instant now);
  bool all_replicas_are_healthy(const Replica& replica) const;
  void store_report(NodeId from, RangeFactsFrame frame);

  const NodeHealthMonitor& health_;
  std::map<RangeId, Measured> measured_;
  Instant tell_all_at_ = 0, tally_at_ = 0, sample_at_ = 0;
  WorkloadHistory traffic_;
  FactsByRange facts_;
  std::map<NodeId, Location> locations_;
  ClientOriginWatch clients_{*this, health_, facts_};
  std::string told_machine_;
  bool told_full_loop_ = false;
  uint64_t version_ = 0;
};

}  // namespace cairn::server
