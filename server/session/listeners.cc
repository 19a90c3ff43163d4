#include "server/session/listeners.h"

#include <fmt/format.h>

#include "server/commands/acl/authorize.h"
#include "server/commands/acl/secrets.h"
#include "server/commands/rows/glob.h"
#include "server/session/session.h"

namespace cairn::server {
namespace {

constexpr size_t kSharedFrom = 4096;         // Subscribers share one copy of a message that has more bytes than this.
constexpr size_t kShownBytesMax = 1u << 20;  // MONITOR shows at most this much of one command.
constexpr size_t kMovedChannelSteps = 2000;  // The channels and subscribers to visit in one event loop iteration.

// Quotes and escapes a word as redis-cli does.
void append_quoted(std::string& out, std::string_view word) {
  constexpr std::string_view kSpecial = "\\\"\n\r\t\a\b", kLetters = "\\\"nrtab";
  out += " \"";
  for (const char c : word) {
    if (const size_t at = kSpecial.find(c); at != std::string_view::npos) {
      out += {'\\', kLetters[at]};
    } else if (c >= ' ' && c <= '~') {
      out += c;
    } else {
      out += fmt::format("\\x{:02x}", static_cast<uint8_t>(c));
    }
  }
  out += '"';
}

}  // namespace

bool Listeners::subscribe(uint64_t session, Topic topic, std::string_view name) {
  if (!subscriptions_.add(session, topic, name)) return false;
  hub_.peers->announce_subscriber_count(topic, name, subscriptions_.subscriber_count(topic, name));
  return true;
}

void Listeners::unsubscribe(uint64_t session, Topic topic, std::string_view name) {
  if (!subscriptions_.of(session, topic).contains(name)) return;
  hub_.peers->announce_subscriber_count(topic, name, subscriptions_.subscriber_count(topic, name) - 1);
  subscriptions_.remove(session, topic, name);
}

void Listeners::add_monitor(uint64_t session) {
  monitors_.insert(session);
  hub_.peers->announce_subscriber_count(Topic::kCommands, {}, monitors_.size());
}

void Listeners::forget(uint64_t session) {
  for (const Topic topic : {Topic::kChannel, Topic::kPattern, Topic::kShardChannel}) {
    while (!subscriptions_.of(session, topic).empty())
      unsubscribe(session, topic, *subscriptions_.of(session, topic).begin());
  }
  if (monitors_.erase(session) != 0) hub_.peers->announce_subscriber_count(Topic::kCommands, {}, monitors_.size());
  tracking.disable_and_invalidate_redirect(session);
}

bool Listeners::acl_allows_subscriptions(const ClientState& client, const acl::User& user) const {
  const std::string_view monitor = "MONITOR";
  if (client.monitor && acl::find_command_acl_denial(user.selectors, look_up(Argv(&monitor, 1)), acl::AccessContext(0)))
    return false;
  return std::ranges::all_of(std::array{Topic::kChannel, Topic::kPattern, Topic::kShardChannel}, [&](Topic topic) {
    return std::ranges::all_of(subscriptions_.of(client.id, topic), [&](std::string_view name) {
      return user.may_subscribe_to(name, topic == Topic::kPattern);
    });
  });
}

void Listeners::post_monitor_line(uint64_t wall_us, uint32_t database, std::string_view client, Argv argv) {
  std::string line = fmt::format("+{}.{:06} [{} {}]", wall_us / 1'000'000, wall_us % 1'000'000, database, client);
  for (size_t i = 0; i < argv.size(); ++i) {
    if (line.size() + argv[i].size() > kShownBytesMax) {
      append_quoted(line, fmt::format("... ({} more arguments)", argv.size() - i));
      break;
    }
    append_quoted(line, acl::is_secret(argv, i) ? acl::kRedacted : argv[i]);
  }
  queue_for_delivery({.kind = Notice::Kind::kCommand, .data = std::move(line += "\r\n")});
}

void Listeners::queue_for_delivery(Notice notice, bool from_other_node) {
  if (notice.kind == Notice::Kind::kAllChanged) tracking.invalidate_flushing_clients();
  inbox_.emplace_back(Posted{std::move(notice), from_other_node});
}

void Listeners::queue_for_delivery(ClientTracking::Change change) {
  change.writer_told = tracking.invalidate_writer_cache(change);
  inbox_.emplace_back(std::move(change));
}

void Listeners::queue_for_delivery(std::string_view channel, std::string text, SentinelAudience audience) {
  Notice message{.kind = Notice::Kind::kMessage, .name = std::string(channel), .data = std::move(text)};
  inbox_.emplace_back(Posted{std::move(message), false, audience});
}

void Listeners::end_subscriptions_of_lost_slots(const Slots& owned_slots) {
  const Slots lost = std::exchange(own_slots_, owned_slots) & ~owned_slots;
  lost_slots_ = (lost_slots_ & ~owned_slots) | lost;
  if (lost.none()) return;
  next_channel_.clear();
  if (!looks_later_) end_moved_shard_subscriptions();
}

void Listeners::end_moved_shard_subscriptions() {
  const Subscriptions::Names& channels = subscriptions_.names(Topic::kShardChannel);
  size_t steps = 0;
  auto channel = channels.lower_bound(next_channel_);
  for (; channel != channels.end() && steps < kMovedChannelSteps; ++steps) {
    const auto& [name, sessions] = *channel++;
    if (!lost_slots_[sharding::key_slot(name)]) continue;
    steps += sessions.size();
    const std::string moved = name;  // Copied, because the entry is erased with its last subscriber.
    for (const uint64_t id : std::vector(sessions.begin(), sessions.end())) {
      if (Session* session = hub_.find(id)) session->pushes().end_moved_shard_subscription(moved);
    }
  }
  looks_later_ = channel != channels.end();
  if (!looks_later_) {
    lost_slots_.reset();
    return;
  }
  next_channel_ = channel->first;
  hub_.run_after(kMillisecond, [this] { end_moved_shard_subscriptions(); });
}

bool Listeners::has_subscribers() const {
  return std::ranges::any_of(std::array{Topic::kChannel, Topic::kPattern, Topic::kShardChannel},
                             [this](Topic topic) { return !subscriptions_.names(topic).empty(); });
}

void Listeners::close_subscribers_of_lost_messages() {
  const LostMessages lost = std::exchange(lost_, {});
  std::set<uint64_t> concerned;
  for (const Topic topic : {Topic::kChannel, Topic::kPattern, Topic::kShardChannel}) {
    if (!lost.may_concern(topic)) continue;
    for (const auto& [name, sessions] : subscriptions_.names(topic)) {
      if (lost.concerns(topic, name)) concerned.insert(sessions.begin(), sessions.end());
    }
  }
  for (const uint64_t id : concerned) {
    Session* session = hub_.find(id);
    if (session != nullptr && !session->client().sentinel_port) session->pushes().close_after_lost_message();
  }
}

void Listeners::deliver_posted_notices() {
  if (lost_.any()) close_subscribers_of_lost_messages();
  for (; !inbox_.empty(); inbox_.pop_front()) {
    if (const auto* change = std::get_if<ClientTracking::Change>(&inbox_.front())) {
      tracking.invalidate_changed_keys(*change);
      continue;
    }
    const Posted& posted = std::get<Posted>(inbox_.front());
    const Notice& notice = posted.notice;
    if (notice.kind == Notice::Kind::kMessage || notice.kind == Notice::Kind::kShardMessage) {
      deliver_to_local_subscribers(posted);
    } else if (notice.kind != Notice::Kind::kCommand) {
      tracking.apply_invalidation_or_redirect(notice);
    } else {
      for (const uint64_t id : monitors_) {
        if (Session* session = hub_.find(id)) session->pushes().send_or_disconnect_on_overflow(notice.data, true);
      }
    }
  }
}

void Listeners::deliver_to_local_subscribers(const Posted& posted) {
  const Notice& message = posted.notice;
  const bool sharded = message.kind == Notice::Kind::kShardMessage;
  const auto& channels = subscriptions_.names(sharded ? Topic::kShardChannel : Topic::kChannel);
  if (const auto found = channels.find(message.name); found != channels.end()) {
    const std::string_view words[] = {sharded ? "smessage" : "message", message.name, message.data};
    push_message_to_sessions(found->second, words, posted);
  }
  if (sharded) return;
  for (const auto& [pattern, sessions] : subscriptions_.names(Topic::kPattern)) {
    const std::string_view words[] = {"pmessage", pattern, message.name, message.data};
    if (glob_matches(pattern, message.name)) push_message_to_sessions(sessions, words, posted);
  }
}

void Listeners::push_message_to_sessions(const Subscriptions::Sessions& sessions, Argv words, const Posted& posted) {
  SharedBytes by_proto[2];
  for (const uint64_t id : sessions) {
    Session* session = hub_.find(id);
    if (session == nullptr || (posted.foreign && session->of_cluster_client())) continue;
    if (posted.only && posted.only->kind != session->client().listener_kind()) continue;
    if (posted.only && !posted.only->patterns && words[0] == "pmessage" && !session->client().sentinel_port) continue;
    SharedBytes& bytes = by_proto[session->client().proto - 2];
    if (bytes.size() == 0) {
      std::string text;
      RespWriter push(text, session->client().proto);
      push.push(words.size());
      for (const std::string_view word : words) push.bulk(word);
      bytes = SharedBytes(std::move(text));
    }
    session->pushes().send_or_disconnect_on_overflow(bytes.view(), true,
                                                     bytes.size() >= kSharedFrom ? &bytes : nullptr);
  }
}

}  // namespace cairn::server
