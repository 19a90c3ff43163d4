// Frames between nodes. The real one is server/net, the simulated one test/sim.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/bytes.h"
#include "base/result.h"
#include "base/types.h"

namespace cairn::server {

// Each channel of a node pair is its own connection, so that bulk data never delays liveness.
enum class Channel : uint8_t {
  kLink = 0,   // heartbeats and support; handled by the link loop
  kData = 1,   // consensus messages and forwarded commands
  kBulk = 2,   // snapshots
  kLarge = 4,  // forwarded commands and replies above kLargeFrameBytes: nothing small waits behind them
};
inline constexpr size_t kLargeFrameBytes = 256u << 10;
inline constexpr uint64_t kFrameBytesMax = 80u << 20;  // above any entry; larger frames close the connection
// What is lost on these is not sent again by whoever sent it: it has to be told.
inline bool carries_forwards(Channel channel) { return channel == Channel::kData || channel == Channel::kLarge; }
// Two nodes can work without these channels. Invariant: a failed dial of one of them disturbs no other connection.
inline bool is_side_channel(Channel channel) { return channel == Channel::kBulk || channel == Channel::kLarge; }

// Who is at the other end, checked in the handshake: cluster id, node id, boot incarnation.
struct PeerIdentity {
  NodeId node;
  Incarnation incarnation;
};

// The bytes that one channel has carried between this process and a peer, over all its connections. Both only grow.
struct Traffic {
  uint64_t sent = 0;      // The network has taken so many. What waits in a queue or was dropped does not count.
  uint64_t received = 0;  // The first bytes of a frame that is still arriving count too.
};

// Thread safety: on its loop. Two instances exist in a node: one on the link loop, one on the range loop.
class Transport {
 public:
  using CallDone = std::move_only_function<void(Result<std::string>)>;
  virtual ~Transport() = default;

  // Where a node is reached, "host:port". Unknown nodes are not connected to; an empty address forgets a node.
  // Idempotent.
  virtual void set_address(NodeId node, const std::string& address) = 0;
  // Best effort, and first-in first-out while the connection lives. Frames are queued while it is being made. They are
  // dropped if that fails or the queue is full, and on_disconnected() or on_unsent() then reports the loss. Only frames
  // of the link channel, and those for a forgotten node, may be dropped without a report.
  // Nothing leaves before flush().
  virtual void send(NodeId to, Channel channel, std::string frame) = 0;
  virtual void flush() = 0;
  // Bytes queued for a peer on a channel and not yet taken by the kernel.
  virtual uint64_t queued_bytes(NodeId to, Channel channel) const = 0;
  virtual Traffic traffic(NodeId /*peer*/, Channel /*channel*/) const { return {}; }
  // One request to whoever listens at `address`, one answer. For joining, before node ids are known.
  virtual void call(const std::string& address, std::string request, CallDone done) = 0;
};

class TransportEvents {
 public:
  virtual ~TransportEvents() = default;
  virtual void on_frame(const PeerIdentity& from, Channel channel, SharedBytes frame) = 0;
  // An established connection of the channel was lost, in either direction: what was under way may be gone. `refused`:
  // reconnecting was actively refused, so no process listens. A side channel reports that only by on_unsent().
  virtual void on_disconnected(NodeId peer, Channel channel, bool refused) = 0;
  // Any channel but that of the link: no connection could be made. Nothing that was queued since the last one was lost
  // has left; it was dropped.
  virtual void on_unsent(NodeId, Channel) {}
  // A process listens at the peer's address, but the handshake of the link channel fails: the two have different
  // secrets or certificates, or another node runs there. Each failed attempt is told.
  virtual void on_rejected(NodeId) {}
  // Serves call(). Must call `done` once.
  virtual void on_call(std::string request, Transport::CallDone done) = 0;
};

}  // namespace cairn::server
