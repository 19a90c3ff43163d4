// Decides whether load balancers should send clients to this node. A node is unready only if it serves nothing, or if
// its clients would be better served elsewhere. A fault that all nodes share must not take them all out of service.
#pragma once

#include <cstddef>
#include <string>

#include "base/types.h"
#include "server/cluster/state/site_isolation.h"
#include "server/node/duties/node_part.h"

namespace cairn::server {

class NodeHealthMonitor;

// Each function that returns a text returns the reason for the operator, or nothing if there is no obstacle.
class ReadinessCheck : NodePart {
 public:
  ReadinessCheck(const NodePart& part, const NodeHealthMonitor& health) : NodePart(part), health_(health) {}

  void tick(Instant now);

  std::string obstacle() const;               // Returns why /readyz fails.
  std::string obstacle_to_any_range() const;  // Stricter: every local replica must also have a way to a leader.
  // The part of obstacle() that checks the certificate of the TLS client port.
  std::string expired_certificate() const;

 private:
  std::string why_startup_is_unfinished() const;
  std::string why_not_ready_locally() const;
  size_t count_leaderless_ranges() const;
  std::string why_ranges_are_unserved() const;
  std::string leaderless_text(size_t leaderless) const;

  const NodeHealthMonitor& health_;
  // A node that starts waits for all its leaders, but only for a moment, because a range may have lost its majority.
  bool awaits_leaders_ = true;
  Instant awaits_until_ = 0;
  SiteIsolation isolation_;
};

// Whether this node should keep its clients while its site is isolated. An unused `sites` keyspace is no reason for
// that, if the clients of other keyspaces would then stay with a node that cannot serve them.
bool should_site_work_alone(const NodeState& state, const DataPlane& data_plane);

}  // namespace cairn::server
