// Commands, and their answers, between two nodes that do not reach each other: a node that both of them reach passes
// the frames on.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "server/cluster/state/shard_part.h"
#include "server/cluster/wire/peer_frames.h"

namespace cairn::server {

// Frames that go the same way stay in order.
struct ForwardWay {
  NodeId to;
  NodeId hop;          // `to`, or a node that passes frames on to it
  bool large = false;  // over a connection of its own, so that nothing small waits behind it
  friend auto operator<=>(const ForwardWay&, const ForwardWay&) = default;
};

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

class Relay : ShardPart {
 public:
  explicit Relay(const ShardPart& part) : ShardPart(part) {}

  // Where a command for `to` goes first: `to` itself, or a peer that passes it on. 0: neither is reached.
  NodeId hop_to(NodeId to) const;
  // The same for an answer to a command of `to`: the way that its last command has come.
  NodeId hop_back(NodeId to) const;
  // `frame` belongs to a command or to its answer.
  void send(const ForwardWay& way, std::string frame);
  void send_command(const ForwardWay& way, std::string frame);  // the first one of a way goes behind our features
  void connection_lost(NodeId hop, Channel channel);

  // The features are those of UnderstandsFrame.
  void heard_features(const PeerIdentity& from, uint64_t features) {
    features_[from.node] = {from.incarnation, features};
  }
  bool understands(NodeId node, uint64_t feature) const;
  void command_came(const PeerIdentity& from);
  bool takes_pieces(NodeId node) const;  // in the answers to the commands that have come

  // A frame for another node is passed on. One for this node is returned.
  std::optional<RelayFrame> on_relay(const PeerIdentity& from, const SharedBytes& frame);
  void came_directly(NodeId from) {
    if (!back_through_.empty()) back_through_.erase(from);
  }
  void reachable(NodeId peer, bool reachable);  // changed, or is known for the first time
  void peer_lost(NodeId peer);                  // what was under way to it may be gone

 private:
  void pass_on(NodeId from, const RelayFrame& relay, const SharedBytes& frame);

  std::map<NodeId, std::pair<Incarnation, uint64_t>> features_;  // of peers
  std::set<ForwardWay> told_;                                    // over which our features went ahead
  std::map<NodeId, Instant> unreached_since_;
  std::map<NodeId, NodeId> back_through_;      // a node, and who has passed on its last command
  std::map<NodeId, std::set<NodeId>> passed_;  // to a node, from others, since its connection was lost last
};

}  // namespace cairn::server
