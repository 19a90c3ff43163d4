// A node's work as a sentinel: it judges which nodes Sentinel clients may use, and tells its subscribers when one of
// them stops serving. It sends nothing to other nodes, because their heartbeats say all that it needs.
#pragma once

#include <array>
#include <functional>

#include "base/listener_kind.h"
#include "server/node/duties/node_part.h"
#include "server/session/parts/sentinel_view.h"

namespace cairn::server {

struct NodeRecord;

class SentinelMonitor : NodePart {
 public:
  explicit SentinelMonitor(const NodePart& part) : NodePart(part) {}

  SentinelView view(ListenerKind kind) const;  // The view has the addresses for connections of that kind.
  void tick();

 private:
  SentinelNode::State state_of(const NodeRecord& record) const;
  bool is_with_majority(const std::function<bool(NodeId)>& hears) const;
  bool is_heard_by_a_peer(NodeId node) const;

  std::array<SentinelEvents, kListenerKinds.size()> events_;  // For each of kListenerKinds.
};

}  // namespace cairn::server
