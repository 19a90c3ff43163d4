#include "server/routing/forward/relay.h"

#include <algorithm>

#include "base/codec.h"
#include "server/cluster/state/node_state.h"

namespace cairn::server {
namespace {
// A peer must be unreachable for this long before it is relayed to. Until then, others may only not have noticed its
// death yet.
constexpr Duration kCutOffAfter = kSecond;
constexpr uint64_t kQueueMax = 64u << 20;  // Nothing more is relayed to a node for which this many bytes are queued.

struct EncodedFrame {
  std::string_view bytes;
  char* write(char* out) const { return write_raw(out, bytes); }
};

bool is_forward_reply_frame(std::string_view frame) {
  const auto kind = static_cast<FrameKind>(frame_kind(frame));
  return kind == FrameKind::kForwardReply || kind == FrameKind::kForwardPiece || kind == FrameKind::kKnownLog;
}

bool is_relayable_frame(std::string_view frame) {
  switch (static_cast<FrameKind>(frame_kind(frame))) {
    case FrameKind::kForward:
    case FrameKind::kForwardWrite:
    case FrameKind::kKnownLog:
    case FrameKind::kForwardReply:
    case FrameKind::kForwardPiece:
    case FrameKind::kWithdraw:
    case FrameKind::kNotices:
    case FrameKind::kGreeting: return true;
    default: return false;
  }
}
}  // namespace

std::string RelayFrame::encode(const PeerIdentity& origin, NodeId to, std::string_view inner) {
  std::string out;
  out.reserve(inner.size() + 32);
  put_u8(out, static_cast<uint8_t>(FrameKind::kRelay));
  put_varint(out, origin.node.value);
  put_varint(out, origin.incarnation.value);
  put_varint(out, to.value);
  out += inner;
  return out;
}

std::optional<RelayFrame> RelayFrame::decode(const SharedBytes& frame) {
  Decoder in(frame.view());
  if (in.u8() != static_cast<uint8_t>(FrameKind::kRelay)) return std::nullopt;
  RelayFrame relay;
  relay.origin.node = in.number<NodeIdTag>();
  relay.origin.incarnation = in.number<IncarnationTag>();
  relay.to = in.number<NodeIdTag>();
  if (!in.ok()) return std::nullopt;
  const std::string_view inner = in.rest();
  relay.inner = frame.slice(frame.size() - inner.size(), inner.size());
  if (relay.origin.node.value == 0 || relay.to.value == 0 || !is_relayable_frame(inner)) return std::nullopt;
  return relay;
}

std::string RelayLostFrame::encode() const {
  std::string out;
  put_u8(out, static_cast<uint8_t>(FrameKind::kRelayLost));
  put_varint(out, to.value);
  return out;
}

std::optional<RelayLostFrame> RelayLostFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (in.u8() != static_cast<uint8_t>(FrameKind::kRelayLost)) return std::nullopt;
  RelayLostFrame lost{in.number<NodeIdTag>()};
  if (!in.ok() || !in.at_end() || lost.to.value == 0) return std::nullopt;
  return lost;
}

NodeId Relay::hop_to(NodeId to) const {
  if (node_.peer(to).reachable) {
    if (node_.network.faulty_links().empty() || node_.network.of(node_.identity.node, to) != Ailment::kSlow) return to;
    const NodeId detour = choose_relay_node(to, false);
    return detour.value != 0 ? detour : to;
  }
  const auto since = unreached_since_.find(to);
  if (since == unreached_since_.end() || loop_.now() < since->second + kCutOffAfter) return {};
  const NodeId quick = choose_relay_node(to, false);
  return quick.value != 0 ? quick : choose_relay_node(to, true);
}

NodeId Relay::first_hop_for_notices(NodeId to) const {
  if (const NodeId hop = hop_to(to); hop.value != 0) return hop;
  const auto report = node_.liveness.find(to);
  return report != node_.liveness.end() && report->second.contact == PeerReport::Contact::kShunned ? to : NodeId{};
}

NodeId Relay::choose_relay_node(NodeId to, bool may_be_slow) const {
  for (const auto& [id, report] : node_.liveness) {
    if (id == to || !report.liveness.reachable || !has_connected(id)) continue;
    if (!may_be_slow && (node_.is_slow(node_.identity.node, id) || node_.is_slow(id, to))) continue;
    if (std::ranges::find(report.reachable, to) != report.reachable.end()) return id;
  }
  return {};
}

NodeId Relay::first_hop_for_reply(NodeId to) const {
  if (back_through_.empty()) return to;
  const auto through = back_through_.find(to);
  return through != back_through_.end() && node_.peer(through->second).reachable ? through->second : to;
}

void Relay::send(const ForwardWay& route, std::string frame) {
  if (route.hop != route.to)
    frame = RelayFrame::encode({node_.identity.node, node_.identity.incarnation}, route.to, frame);
  sender_.send(route.hop, std::move(frame), route.large);
}

void Relay::greet(const ForwardWay& route) {
  if (greeted_.insert(route).second) send(route, GreetingFrame{}.encode());
}

[[gnu::always_inline]] inline bool Relay::may_bundle(const ForwardWay& route, size_t bytes) const {
  return bytes <= kBundledFrameBytesMax && route.hop == route.to && !route.large;
}

bool Relay::can_omit_script_texts(const ForwardWay& route) const { return route.hop == route.to && !route.large; }

// An open bundle shows that the greeting was sent, because it ends with its connection.
[[gnu::always_inline]] inline std::string& Relay::find_or_open_command_bundle(const ForwardWay& route) {
  if (std::string* open = sender_.find_bundle(route.to, FrameKind::kCommandBundle)) return *open;
  greet(route);
  return sender_.open_bundle(route.to, FrameKind::kCommandBundle);
}

void Relay::send_command(const ForwardWay& route, std::string frame) {
  if (may_bundle(route, frame.size()))
    return FrameSender::add_to_bundle(find_or_open_command_bundle(route), EncodedFrame{frame}, frame.size());
  greet(route);
  send(route, std::move(frame));
}

void Relay::send_command(const ForwardWay& route, const ForwardFrame& frame) {
  const size_t bytes = frame.bytes_max();
  may_bundle(route, bytes) ? FrameSender::add_to_bundle(find_or_open_command_bundle(route), frame, bytes)
                           : send_command(route, frame.encode());
}

void Relay::send_reply(NodeId to, const ForwardReplyFrame& frame) {
  const size_t bytes = frame.bytes_max();
  const ForwardWay way{to, first_hop_for_reply(to), bytes > kLargeFrameBytes};
  if (!may_bundle(way, bytes)) return send(way, frame.encode());
  std::string* const open = sender_.find_bundle(to, FrameKind::kReplyBundle);
  FrameSender::add_to_bundle(open != nullptr ? *open : sender_.open_bundle(to, FrameKind::kReplyBundle), frame, bytes);
}

void Relay::greet_again(NodeId hop, Channel channel) {
  if (!carries_forwards(channel)) return;
  std::erase_if(greeted_,
                [&](const ForwardWay& way) { return way.hop == hop && way.large == (channel == Channel::kLarge); });
}

bool Relay::has_connected(NodeId node) const {
  const auto known = greeted_by_.find(node);
  return known != greeted_by_.end() && known->second == node_.peer(node).incarnation;
}

std::optional<RelayFrame> Relay::unwrap_or_forward_frame(const PeerIdentity& from, const SharedBytes& frame) {
  auto relay = RelayFrame::decode(frame);
  if (!relay || relay->origin.node == node_.identity.node) return std::nullopt;
  if (relay->to == node_.identity.node) {
    back_through_[relay->origin.node] = from.node;
    return relay;
  }
  // Relay only frames that come straight from their origin, which limits a route to one relay.
  if (relay->origin.node == from.node) forward_to_destination(from.node, *relay, frame);
  return std::nullopt;
}

void Relay::forward_to_destination(NodeId from, const RelayFrame& relay, const SharedBytes& frame) {
  const bool notices =
      // Notices always use the same channel, to stay in order.
      frame_kind(relay.inner.view()) == static_cast<uint8_t>(FrameKind::kNotices);
  const bool large = frame.size() > kLargeFrameBytes && !notices;
  const bool answer = is_forward_reply_frame(relay.inner.view());
  const uint64_t queued = sender_.queued(relay.to, large ? Channel::kLarge : Channel::kData);
  // A node that waits for an answer lives, even if its heartbeats have not come through again yet.
  if (queued > kQueueMax || (!answer && !node_.peer(relay.to).reachable)) {
    if (notices) return;  // their receiver notices the gap
    // Tell the origin of the command that the command or its reply was dropped.
    const NodeId sender = answer ? relay.to : from, other = answer ? from : relay.to;
    return sender_.send(sender, RelayLostFrame{other}.encode());
  }
  passed_[relay.to].insert(from);
  sender_.send(relay.to, std::string(frame.view()), large);
}

void Relay::set_reachable(NodeId peer, bool reachable) {
  if (reachable) {
    unreached_since_.erase(peer);
  } else {
    unreached_since_.try_emplace(peer, loop_.now());
  }
}

void Relay::notify_origins_of_lost_peer(NodeId peer) {
  const auto passed = passed_.find(peer);
  if (passed == passed_.end()) return;
  const std::set<NodeId> origins = std::move(passed->second);
  passed_.erase(passed);
  for (const NodeId origin : origins) {
    if (origin != peer) sender_.send(origin, RelayLostFrame{peer}.encode());
  }
}

}  // namespace cairn::server
