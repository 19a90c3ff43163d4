// A node's work as a sentinel: it judges which nodes Sentinel clients may use, and tells its subscribers when one of
// them stops serving. On the leader of the system range, it also replaces the master that all sentinels name.
#pragma once

#include <array>
#include <functional>

#include "base/listener_kind.h"
#include "server/cluster/state/site_isolation.h"
#include "server/node/duties/node_part.h"
#include "server/session/shared/sentinel_view.h"

namespace cairn::server {

struct NodeRecord;
class NodeHealthMonitor;
class PlannerDriver;

class SentinelMonitor : NodePart {
 public:
  SentinelMonitor(const NodePart& part, const NodeHealthMonitor& health, PlannerDriver& planner)
      : NodePart(part), health_(health), planner_(planner) {}

  SentinelView view(ListenerKind kind) const;  // The view has the addresses for connections of that kind.
  void tick(Instant now);
  void on_connection_lost(NodeId peer);

 private:
  NodeId recorded_master() const;
  SentinelView::Record master_record_freshness() const;
  void refresh_master_record(Instant now);
  void replace_master_if_needed(Instant now);
  void publish_events();
  SentinelNode::State sentinel_state_of(const NodeRecord& record) const;
  SentinelNode::State state_of_serving_node(const NodeRecord& record) const;
  bool can_reach_majority(const std::function<bool(NodeId)>& is_reachable) const;
  bool is_reachable_from_any_peer(NodeId node) const;

  const NodeHealthMonitor& health_;
  PlannerDriver& planner_;
  Instant last_tick_ = 0;
  Instant master_seen_at_ = 0;  // The last time at which the recorded master was not down.
  // The record is current if a read of the system range has finished that began after the last loss of contact.
  Instant lost_contact_at_ = 0, refreshed_at_ = 0;
  bool is_refreshing_ = false;
  SiteIsolation isolation_;  // While it lasts, the site has a master of its own.
  NodeId doubted_master_;    // The master whose connection broke last, and the time until which it is in doubt.
  Instant doubted_until_ = 0;
  std::array<SentinelEvents, kListenerKinds.size()> events_;  // For each of kListenerKinds.
};

}  // namespace cairn::server
