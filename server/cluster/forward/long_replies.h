// Replies to other nodes' commands that are too long to travel in one frame: they leave in pieces, in turns, and only a
// little ahead of what the connection takes, so that whatever else goes the same way waits for a few pieces at most.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <string>

#include "base/types.h"

namespace cairn::server {

// Thread safety: on the range loop.
class LongReplies {
 public:
  static constexpr size_t kPieceBytes = 1u << 20;  // longer replies are cut
  static constexpr uint64_t kAheadMax = 4u << 20;  // bytes of a peer that the connection has not taken yet

  // To request `request` of `session` of the peer.
  void add(NodeId peer, uint64_t session, uint64_t request, std::string reply);
  // The next pieces. `queued`: bytes that the connection to a peer has not taken; `send`: a frame for it.
  void send_next(const std::function<uint64_t(NodeId)>& queued, const std::function<void(NodeId, std::string)>& send);
  void forget(NodeId peer);                    // the connection is gone: the peer asks again
  void forget(NodeId peer, uint64_t session);  // its client is gone
  bool empty() const { return replies_.empty(); }
  uint64_t bytes() const { return bytes_; }  // in memory

 private:
  struct Reply {
    uint64_t session = 0;
    uint64_t request = 0;
    std::string bytes;
    size_t sent = 0;
  };
  void drop(const std::map<NodeId, std::deque<Reply>>::iterator& peer, const std::function<bool(const Reply&)>& which);

  std::map<NodeId, std::deque<Reply>> replies_;  // the first one is next
  uint64_t bytes_ = 0;
};

}  // namespace cairn::server
