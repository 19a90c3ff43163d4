// What the members' cards show beyond the cluster's own records: since when a node is down, and how this one fares.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>

#include "server/admin/admin_api.h"
#include "server/cluster/wire/node_facts.h"

namespace cairn::server {

// Thread safety: on the range loop, but for start().
class NodeWatch : public std::enable_shared_from_this<NodeWatch> {
 public:
  static constexpr Duration kPeriod = 2 * kSecond;

  explicit NodeWatch(const AdminSources& sources) : s_(sources) {}
  // Before the loops run, or on the admin thread. Looks again and again from then on.
  void start();

  void look(const HostFacts& host);
  const NodeFacts& own() const { return own_; }
  // In ms since 1970, to a period; nullopt: it is reached, or has not been since this node started.
  std::optional<uint64_t> down_since_ms(NodeId node) const;

 private:
  const AdminSources& s_;
  NodeFacts own_;
  Instant looked_at_ = 0;
  uint64_t commands_ = 0;
  std::map<NodeId, uint64_t> reached_ms_;  // when a node last was
  std::map<NodeId, uint64_t> down_ms_;
};

}  // namespace cairn::server
