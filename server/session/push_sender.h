// What a connection receives without asking: Pub/Sub messages, invalidations and the lines of MONITOR.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "server/session/buffers/output_buffer.h"
#include "server/session/sender.h"

namespace cairn::server {

// Places pushes between the replies of one connection, and disconnects a client that reads them too slowly.
// Thread safety: none; part of its session.
class PushSender {
 public:
  PushSender(Session& session, ClientState& client, CommandSink& sink, const CommandSender& sender, ReplyQueue& replies,
             OutputBuffer& output)
      : session_(session),
        client_(client),
        sink_(sink),
        hub_(sink.hub()),
        sender_(sender),
        replies_(replies),
        output_(output) {}

  // Sends a push, at once or behind all outstanding replies. `shared` has the same bytes, or is null. A client with
  // more than client.pubsub_hard_bytes of unread output is disconnected instead.
  // Requires: no command of this connection is running.
  void send_or_disconnect_on_overflow(std::string_view bytes, bool behind_replies, const SharedBytes* shared = nullptr);
  // Sends an invalidation right behind the reply of `sequence`, or behind the next reply if that one has been sent.
  // Requires: a reply is outstanding.
  void send_after_reply(uint64_t sequence, std::string_view bytes);
  // Whether the reply of `sequence` has not been sent yet, so that a push could overtake it.
  bool owes_reply(uint64_t sequence) const { return sequence >= replies_.oldest() || sender_.traced().holds(sequence); }
  // Tells a subscriber that the slot of its shard channel has moved to another node. See moved_channel_handling().
  void end_moved_shard_subscription(const std::string& channel);
  // Ends the connection after its outstanding replies, so that the application knows that it may have missed a message.
  void close_after_lost_message();

 private:
  Session& session_;
  ClientState& client_;
  CommandSink& sink_;
  SessionHub& hub_;
  const CommandSender& sender_;
  ReplyQueue& replies_;
  OutputBuffer& output_;
};

}  // namespace cairn::server
