// Keeps NodeState::network current from what all nodes say of their links, and takes the ranges away from a slow node.
#pragma once

#include <map>
#include <memory>

#include "server/cluster/state/network_diagnosis.h"
#include "server/node/duties/node_part.h"

namespace cairn::server {

class LinkDriver;

class NetworkMonitor : NodePart {
 public:
  // `links` is null until the node has an identity.
  NetworkMonitor(const NodePart& part, const std::unique_ptr<LinkDriver>& links) : NodePart(part), links_(links) {}

  void tick(Instant now);

 private:
  std::map<NodeId, LinkView> collect_link_reports() const;
  void log_and_shun_slow_nodes(Instant now);
  void log_faulty_links_and_reroute();
  bool is_replaceable_leader(NodeId node) const;
  void treat_slow_leader_as_dead(Instant now, NodeId node, bool newly_slow);

  const std::unique_ptr<LinkDriver>& links_;
  std::map<NodeId, Instant> slow_nodes_;  // For each slow node, the earliest time to treat it as dead again.
  std::map<NetworkDiagnosis::Link, Ailment> faulty_links_;  // The faulty links of the last tick.
};

}  // namespace cairn::server
