// What the lab tells of its cluster: how its switches stand, and what each node says of itself.
#pragma once

#include <functional>
#include <map>
#include <nlohmann/json.hpp>
#include <vector>

#include "server/cli/lab/rig/rig.h"

namespace cairn::server {

// {"nodes": [...], "links": [...]}
nlohmann::json lab_switches(const Rig& rig);

// Asks the running nodes, and only while somebody wants to know. Callers that come meanwhile share the answers.
class NodeViews {
 public:
  using Done = std::function<void(const nlohmann::json&)>;
  explicit NodeViews(Rig& rig) : rig_(rig) {}
  // An array with {"node", "status", "message", "leads"} for each node that answers within a second.
  void gather(Done done);

 private:
  void answered();

  Rig& rig_;
  std::vector<Done> waiting_;  // The callers that wait, at most one for each connection.
  std::map<uint64_t, nlohmann::json> views_;
  size_t open_ = 0;
};

}  // namespace cairn::server
