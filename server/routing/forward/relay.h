// Carries forwarded commands and their answers between two nodes. If the two do not reach each other, or their link is
// slow, a third node that both of them reach passes the frames on.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "server/cluster/state/data_plane_part.h"
#include "server/cluster/wire/peer_frames.h"

namespace cairn::server {

// The route of a frame to another node. Frames that take the same route stay in order.
struct ForwardWay {
  NodeId to;
  NodeId hop;          // The node that gets the frame first: `to` itself, or a node that passes it on.
  bool large = false;  // Large frames have a connection of their own, so that no small frame waits behind them.
  friend auto operator<=>(const ForwardWay&, const ForwardWay&) = default;
};

// FrameKind::kRelay wraps `inner`, a frame of a command or of its answer, on its way from `origin` to `to`.
struct RelayFrame {
  PeerIdentity origin;
  NodeId to;
  SharedBytes inner;
  static std::string encode(const PeerIdentity& origin, NodeId to, std::string_view inner);
  static std::optional<RelayFrame> decode(const SharedBytes& frame);
};
// FrameKind::kRelayLost tells a node that commands which it sent to `to` through the relaying node, or their answers,
// may not have arrived. A node that names itself has dropped frames that waited for its Channel::kLarge.
struct RelayLostFrame {
  NodeId to;
  std::string encode() const;
  static std::optional<RelayLostFrame> decode(std::string_view frame);
};

// Invariant: a frame passes through at most one other node. Thread safety: on the range loop.
class Relay : DataPlanePart {
 public:
  explicit Relay(const DataPlanePart& part) : DataPlanePart(part) {}

  // Returns where a command for `to` goes first: `to` itself, or a peer that passes it on. 0: there is no route.
  NodeId hop_to(NodeId to) const;
  // Like hop_to(), for Pub/Sub messages and invalidations. These must also reach a slow node that is briefly treated as
  // dead to force an election.
  NodeId first_hop_for_notices(NodeId to) const;
  // Returns where an answer for `to` goes first. It takes the route by which the last command of `to` has come.
  NodeId first_hop_for_reply(NodeId to) const;
  // Sends a frame of a command or of its answer.
  void send(const ForwardWay& route, std::string frame);
  // Sends a command. The first command on a route follows a GreetingFrame. Small
  // commands on a direct route share a bundle, and so do small replies.
  void send_command(const ForwardWay& route, std::string frame);
  void send_command(const ForwardWay& route, const ForwardFrame& frame);
  void send_reply(NodeId to, const ForwardReplyFrame& frame);
  bool can_omit_script_texts(const ForwardWay& route) const;  // Whether scripts may travel without their texts.
  void greet_again(NodeId hop, Channel channel);

  // Notes the GreetingFrame of a peer.
  void note_greeting(const PeerIdentity& from) { greeted_by_[from.node] = from.incarnation; }
  bool has_connected(NodeId node) const;  // Whether the data connection of the peer's present life has ever worked.

  // Returns the frame if it is for this node, and passes it on if it is for another one.
  std::optional<RelayFrame> unwrap_or_forward_frame(const PeerIdentity& from, const SharedBytes& frame);
  void came_directly(NodeId from) {
    if (!back_through_.empty()) back_through_.erase(from);
  }
  // Reports that the reachability of a peer has changed, or is known for the first time.
  void set_reachable(NodeId peer, bool reachable);
  // Tells the nodes whose frames were passed on to `peer` that these may be lost.
  void notify_origins_of_lost_peer(NodeId peer);

 private:
  bool may_bundle(const ForwardWay& route, size_t bytes) const;
  std::string& find_or_open_command_bundle(const ForwardWay& route);
  void greet(const ForwardWay& route);
  NodeId choose_relay_node(NodeId to, bool may_be_slow) const;  // A peer that reaches `to`. 0: there is none.
  void forward_to_destination(NodeId from, const RelayFrame& relay, const SharedBytes& frame);

  std::map<NodeId, Incarnation> greeted_by_;
  std::set<ForwardWay> greeted_;  // The routes over which this node has sent its GreetingFrame.
  std::map<NodeId, Instant> unreached_since_;
  std::map<NodeId, NodeId> back_through_;  // For each node whose last command was relayed, the node that relayed it.
  // For each node, the senders whose frames were passed on to it since its connection was last lost.
  std::map<NodeId, std::set<NodeId>> passed_;
};

}  // namespace cairn::server
