// What the fault lab shows of its cluster: which faults are injected, and what each node says of itself.
#pragma once

#include <functional>
#include <map>
#include <nlohmann/json.hpp>
#include <vector>

#include "server/cli/lab/rig/lab_cluster.h"

namespace cairn::server {

// Returns the state of the lab's nodes and network links, as {"nodes": [...], "links": [...]}.
nlohmann::json nodes_and_links_json(const LabCluster& rig);

// Asks the running nodes, and only while somebody wants to know. Callers that come meanwhile share the answers.
class LabStatusCache {
 public:
  using Done = std::function<void(const nlohmann::json&)>;
  explicit LabStatusCache(LabCluster& rig) : rig_(rig) {}
  // An array with {"node", "status", "message", "leads"} for each node that answers within a second.
  void fetch_node_statuses(Done done);

 private:
  void deliver_statuses();

  LabCluster& rig_;
  std::vector<Done> waiting_;  // The callers that wait, at most one for each connection.
  std::map<uint64_t, nlohmann::json> views_;
};

}  // namespace cairn::server
