// Decides whether a node that is cut off from the majority should keep its clients, because its site serves a keyspace
// with the protocol `sites` alone (docs/using/convergent.md). Pure.
#pragma once

#include "base/types.h"

namespace cairn::server {

struct NodeState;

// Whether the reachable nodes of this node's site can read and write all keys of some `sites` keyspace. They must be at
// least half of the site, because otherwise the rest of the site would serve its clients better.
bool can_site_work_alone(const NodeState& state);

class SiteIsolation {
 public:
  void update(Instant now, bool works_alone);
  // A node also looks isolated for a moment when it starts, wakes from a pause, or is deposed for being slow.
  bool has_lasted() const { return has_lasted_; }

 private:
  Instant since_ = kNever;
  bool has_lasted_ = false;
};

}  // namespace cairn::server
