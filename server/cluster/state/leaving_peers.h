// The peers that have announced a graceful shutdown (LeavingFrame). A peer counts as leaving until it has restarted.
#pragma once

#include <map>
#include <set>

#include "base/types.h"
#include "server/cluster/wire/peer_frames.h"
#include "server/cluster/wire/transport.h"

namespace cairn::server {

class LeavingPeers {
 public:
  void told(const PeerIdentity& peer, LeavingFrame::Stage stage) {
    if (stage == LeavingFrame::Stage::kNoted) {
      noted_.insert(peer.node);
    } else {
      peers_[peer.node] = {peer.incarnation, stage};
    }
  }
  void alive(NodeId node, Incarnation incarnation) {
    const auto found = peers_.find(node);
    if (found != peers_.end() && found->second.incarnation < incarnation) peers_.erase(found);
  }
  // Whether the peer is shutting down, and gives its leaderships away.
  bool leaving(NodeId node) const { return !peers_.empty() && peers_.contains(node); }
  // Whether the peer is so far in its shutdown that it takes no commands any more.
  bool closing(NodeId node) const {
    const auto found = peers_.find(node);
    return found != peers_.end() && found->second.stage == LeavingFrame::Stage::kClosing;
  }
  // Whether the peer has confirmed that it sends no more commands to this node, which is closing.
  bool noted(NodeId node) const { return noted_.contains(node); }

 private:
  struct Peer {
    Incarnation incarnation;
    LeavingFrame::Stage stage;
  };
  std::map<NodeId, Peer> peers_;
  std::set<NodeId> noted_;
};

}  // namespace cairn::server
