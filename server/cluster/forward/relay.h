// Commands, and their answers, between two nodes that do not reach each other: a node that both of them reach passes
// the frames on.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/types.h"
#include "server/cluster/wire/transport.h"

namespace cairn::server {

class Shard;
struct NodeState;

// FrameKind::kRelay: `inner`, a frame that belongs to a command, from `origin` to `to`.
struct RelayFrame {
  PeerIdentity origin;
  NodeId to;
  SharedBytes inner;
  static std::string encode(const PeerIdentity& origin, NodeId to, std::string_view inner);
  static std::optional<RelayFrame> decode(const SharedBytes& frame);
};
// FrameKind::kRelayLost: commands that were to be passed on to `to`, or answers of it, may not have arrived.
struct RelayLostFrame {
  NodeId to;
  std::string encode() const;
  static std::optional<RelayLostFrame> decode(std::string_view frame);
};

// Thread safety: on the range loop.
class Relay {
 public:
  Relay(Shard& shard, const NodeState& node) : shard_(shard), node_(node) {}

  // Where a command for `to` goes first: `to` itself, or a peer that passes it on. 0: neither is reached.
  NodeId hop_to(NodeId to) const;
  // The same for an answer to a command of `to`: the way that its last command has come.
  NodeId hop_back(NodeId to) const;
  // `frame` belongs to a command or to its answer.
  void send(NodeId to, NodeId hop, std::string frame, bool large);

  void on_relay(const PeerIdentity& from, const SharedBytes& frame);
  void came_directly(NodeId from) {
    if (!back_through_.empty()) back_through_.erase(from);
  }
  void reachable(NodeId peer, bool reachable);  // changed, or is known for the first time
  void peer_lost(NodeId peer);                  // what was under way to it may be gone

 private:
  Shard& shard_;
  const NodeState& node_;
  std::map<NodeId, Instant> unreached_since_;
  std::map<NodeId, NodeId> back_through_;      // a node, and who has passed on its last command
  std::map<NodeId, std::set<NodeId>> passed_;  // to a node, from others, since its connection was lost last
};

}  // namespace cairn::server
