// Probes the data connections to each peer, and gives the results to the links. Where only the connection for snapshots
// or for large commands is blocked, it lets their frames take the data connection.
#pragma once

#include <map>
#include <memory>
#include <string_view>

#include "server/cluster/wire/data_path.h"
#include "server/cluster/wire/node_links.h"
#include "server/node/duties/node_part.h"

namespace cairn::server {

class LinkDriver;

class PathProber : NodePart {
 public:
  // `links` is null until the node has an identity.
  PathProber(const NodePart& part, const std::unique_ptr<LinkDriver>& links) : NodePart(part), links_(links) {}

  void tick(Instant now);
  void on_frame(const PeerIdentity& from, std::string_view frame);  // FrameKind::kProbe or FrameKind::kProbeAnswer
  void connection_lost(NodeId peer, Channel channel);
  // Whether frames from the peer may be so old that the clock in them means nothing.
  bool is_delayed(NodeId peer) const;
  Duration round_trip_time(NodeId peer) const;  // An unanswered probe counts too. 0: the peer is not probed.

 private:
  struct Peer {
    Incarnation life;
    DataPath path;
    Instant bypassed_at = 0;  // When a frame has last taken the data channel in place of a blocked one.
  };

  Peer& find_or_reset_peer_state(NodeId node, Incarnation incarnation);
  void send_due_probes(Instant now, const PeerReport& report, Peer& peer);
  void update_blocked_channel_bypasses(Instant now, NodeId node, Peer& peer);
  void publish_probe_results();

  const std::unique_ptr<LinkDriver>& links_;
  std::map<NodeId, Peer> peers_;
  bool loop_lags_ = false;
};

}  // namespace cairn::server
