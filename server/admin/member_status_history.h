// What the API shows about members beyond the cluster's own records: since when a node is down, how this node
// fares, and the load of all nodes over time.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>

#include "server/admin/admin_api.h"
#include "server/admin/cluster_history.h"
#include "server/cluster/wire/node_facts.h"

namespace cairn::server {

// One span of the ClusterHistory, and both clocks at that moment. Another thread may read it.
struct HistoryCopy {
  std::vector<ClusterHistory::Point> points;
  std::optional<ClusterHistory::Point> latest;
  Instant now = 0;
  uint64_t wall_ms = 0;
};

// Thread safety: on the range loop, except for start().
class MemberStatusHistory : public std::enable_shared_from_this<MemberStatusHistory> {
 public:
  static constexpr Duration kPeriod = ClusterHistory::kLookPeriod;

  explicit MemberStatusHistory(const AdminSources& sources) : s_(sources) {}
  // Starts checking the members' status every kPeriod. Call this before the event loops run, or on the admin thread.
  void start();

  void publish_facts_and_sample_members(const HostFacts& host);
  const NodeFacts& own() const { return own_; }
  HistoryCopy snapshot_of_load_history(size_t span) const;  // `span` is an index into ClusterHistory::kSpans.
  // Returns the Unix time since which the node is down, exact to kPeriod. Returns nothing if the node is reachable, or
  // has not been since this node started.
  std::optional<uint64_t> down_since_ms(NodeId node) const;

 private:
  LoadFacts collect_local_load_counters() const;

  const AdminSources& s_;
  NodeFacts own_;
  ClusterHistory load_;
  Instant looked_at_ = 0;
  uint64_t commands_ = 0;
  std::map<NodeId, uint64_t> reached_ms_;  // When each node was last reachable.
  std::map<NodeId, uint64_t> down_ms_;
};

}  // namespace cairn::server
