// A node's work as a sentinel: it judges which nodes Sentinel clients may use, and tells its subscribers when one of
// them stops serving. It sends nothing to other nodes, because their heartbeats say all that it needs.
#pragma once

#include <array>
#include <functional>

#include "server/node/duties/node_part.h"
#include "server/session/parts/sentinel_view.h"

namespace cairn::server {

struct NodeRecord;

class SentinelMonitor : NodePart {
 public:
  explicit SentinelMonitor(const NodePart& part) : NodePart(part) {}

  SentinelView view(bool tls) const;  // `tls` is the kind of connection for which the view has addresses.
  void tick();

 private:
  SentinelNode::State state_of(const NodeRecord& record) const;
  bool is_with_majority(const std::function<bool(NodeId)>& hears) const;
  bool is_heard_by_a_peer(NodeId node) const;

  std::array<SentinelEvents, 2> events_;  // For connections without TLS, and with it.
};

}  // namespace cairn::server
