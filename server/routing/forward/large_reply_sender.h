// Sends the replies to forwarded commands that are too long for one frame. They leave in pieces and take turns. Only a
// few pieces are queued on a connection at a time, so that other frames on it do not wait long.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <string>

#include "base/types.h"

namespace cairn::server {

// Thread safety: on the range loop.
class LargeReplySender {
 public:
  static constexpr size_t kPieceBytes = 1u << 20;  // A longer reply is cut into pieces of this size.
  // No further fragment of a reply is sent while this many bytes are queued for the peer.
  static constexpr uint64_t kAheadMax = 4u << 20;

  // Queues the reply to the peer's `request`, which came from the peer's connection `session`.
  void queue_reply(NodeId peer, uint64_t session, uint64_t request, std::string reply);
  // Sends the next pieces. `queued` returns the bytes that still wait for a peer, and `send` sends it one frame.
  void send_next_fragments(const std::function<uint64_t(NodeId)>& queued,
                           const std::function<void(NodeId, std::string)>& send);
  void drop_replies_to_peer(NodeId peer);  // Drops all replies for a peer whose connection is gone.
  // Drops the replies for a client of the peer that is gone.
  void drop_replies_to_session(NodeId peer, uint64_t session);
  bool empty() const { return replies_.empty(); }
  uint64_t bytes() const { return bytes_; }  // The size of all replies that have not left wholly.

 private:
  struct Reply {
    uint64_t session = 0;
    uint64_t request = 0;
    std::string bytes;
    size_t sent = 0;
  };
  void drop_replies_if(const std::map<NodeId, std::deque<Reply>>::iterator& peer,
                       const std::function<bool(const Reply&)>& which);

  // The queued replies for each peer. The next fragment is taken from the first one.
  std::map<NodeId, std::deque<Reply>> replies_;
  uint64_t bytes_ = 0;
};

}  // namespace cairn::server
