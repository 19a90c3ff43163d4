#include "server/routing/forward/large_reply_sender.h"

#include <utility>

#include "base/assert.h"
#include "server/cluster/wire/peer_frames.h"

namespace cairn::server {

void LargeReplySender::queue_reply(NodeId peer, uint64_t session, uint64_t request, std::string reply) {
  bytes_ += reply.size();
  replies_[peer].push_back({session, request, std::move(reply), 0});
}

void LargeReplySender::send_next_fragments(const std::function<uint64_t(NodeId)>& queued,
                                           const std::function<void(NodeId, std::string)>& send) {
  for (auto peer = replies_.begin(); peer != replies_.end();) {
    std::deque<Reply>& replies = peer->second;
    for (uint64_t ahead = queued(peer->first); ahead < kAheadMax && !replies.empty(); ahead += kPieceBytes) {
      Reply reply = std::move(replies.front());
      replies.pop_front();
      ForwardPieceFrame piece;
      piece.request = reply.request;
      piece.total = reply.bytes.size();
      piece.offset = reply.sent;
      piece.data = std::string_view(reply.bytes).substr(reply.sent, kPieceBytes);
      reply.sent += piece.data.size();
      send(peer->first, piece.encode());
      if (reply.sent < reply.bytes.size()) {
        replies.push_back(std::move(reply));
      } else {
        CAIRN_ASSERT(bytes_ >= reply.bytes.size());
        bytes_ -= reply.bytes.size();
      }
    }
    peer = replies.empty() ? replies_.erase(peer) : std::next(peer);
  }
}

void LargeReplySender::drop_replies_if(const std::map<NodeId, std::deque<Reply>>::iterator& peer,
                                       const std::function<bool(const Reply&)>& which) {
  if (peer == replies_.end()) return;
  std::erase_if(peer->second, [&](const Reply& reply) {
    if (!which(reply)) return false;
    bytes_ -= reply.bytes.size();
    return true;
  });
  if (peer->second.empty()) replies_.erase(peer);
}

void LargeReplySender::drop_replies_to_peer(NodeId peer) {
  drop_replies_if(replies_.find(peer), [](const Reply&) { return true; });
}

void LargeReplySender::drop_replies_to_session(NodeId peer, uint64_t session) {
  drop_replies_if(replies_.find(peer), [session](const Reply& reply) { return reply.session == session; });
}

}  // namespace cairn::server
