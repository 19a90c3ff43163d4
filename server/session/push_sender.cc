#include "server/session/push_sender.h"

#include "server/session/session.h"

namespace cairn::server {

void PushSender::send_or_disconnect_on_overflow(std::string_view bytes, bool behind_replies,
                                                const SharedBytes* shared) {
  if (client_.closing) return;
  const uint64_t limit = hub_.settings.listener_output_hard;
  if (limit != 0 && !output_.empty() && session_.pending_bytes() + bytes.size() > limit) {
    hub_.limits.output_buffer.add();
    session_.kill();
  } else if (behind_replies && !replies_.empty() && sender_.barrier() != Barrier::Kind::kBlocked) {
    replies_.append_behind(bytes);
  } else if (shared != nullptr) {
    output_.append(*shared);
  } else {
    output_.tail().append(bytes);
    output_.set_aside();
  }
  hub_.notify_owner(client_.id);
}

void PushSender::send_after_reply(uint64_t sequence, std::string_view bytes) {
  if (sender_.barrier() == Barrier::Kind::kBlocked) return send_or_disconnect_on_overflow(bytes, false);
  replies_.append_behind(sequence, bytes);
}

void PushSender::close_after_lost_message() {
  client_.closing = true;
  if (sender_.barrier() == Barrier::Kind::kBlocked) session_.kill();  // That reply may never come.
  hub_.notify_owner(client_.id);
}

void PushSender::end_moved_shard_subscription(const std::string& channel) {
  const MovedChannel handling = moved_channel_handling(client_);
  if (handling == MovedChannel::kKeep || sink_.redirect_mode() == RedirectMode::kNever || !session_.of_cluster_client())
    return;
  if (handling == MovedChannel::kDisconnect) {
    client_.closing = true;
    return hub_.notify_owner(client_.id);
  }
  hub_.listeners.unsubscribe(client_.id, Topic::kShardChannel, channel);
  const auto count = [&](Topic topic) { return hub_.listeners.subscriptions().of(client_.id, topic).size(); };
  client_.subscribed = count(Topic::kChannel) + count(Topic::kPattern) + count(Topic::kShardChannel) > 0;
  hub_.recount(session_);
  std::string text;
  RespWriter notice(text, client_.proto);
  notice.push(3);
  notice.bulk("sunsubscribe");
  notice.bulk(channel);
  notice.integer(static_cast<int64_t>(count(Topic::kShardChannel)));
  send_or_disconnect_on_overflow(text, true);
}

}  // namespace cairn::server
