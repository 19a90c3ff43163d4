// SUBSCRIBE and related commands, PUBSUB and MONITOR.
#include <functional>

#include "base/ascii.h"
#include "server/commands/messages/publish.h"
#include "server/session/connection_commands.h"
#include "server/session/session.h"

namespace cairn::server {
namespace {

constexpr std::string_view kTooManySubscriptions =
    "ERR too many subscriptions on this node: the limits are 4000000, 10000 patterns, and 33554432 bytes of names";

void write_subscription_reply(const ConnectionCall& call, Topic topic, std::optional<std::string_view> name,
                              RespWriter& reply) {
  const auto count = [&](Topic of) { return call.hub.listeners.subscriptions().of(call.client.id, of).size(); };
  const size_t plain = count(Topic::kChannel) + count(Topic::kPattern), sharded = count(Topic::kShardChannel);
  call.client.subscribed = plain + sharded > 0;
  reply.push(3);
  reply.bulk(ascii_lower(call.spec.name));
  name ? reply.bulk(*name) : reply.null();
  reply.integer(static_cast<int64_t>(topic == Topic::kShardChannel ? sharded : plain));
}

// Once a client has the confirmation, it gets every later message, on whichever node that is published.
template <Topic kTopic>
void subscribe(const ConnectionCall& call) {
  std::string text;
  RespWriter reply(text, call.client.proto);
  for (const std::string_view name : call.argv.subspan(1)) {
    if (!call.hub.listeners.subscribe(call.client.id, kTopic, name)) {
      reply.error(kTooManySubscriptions);
      break;
    }
    write_subscription_reply(call, kTopic, name, reply);
  }
  call.answer_after_peers_acknowledge(std::move(text), false);
}

template <Topic kTopic>
void unsubscribe(const ConnectionCall& call) {
  std::string text;
  RespWriter reply(text, call.client.proto);
  const auto& own = call.hub.listeners.subscriptions().of(call.client.id, kTopic);
  std::vector<std::string> names(call.argv.begin() + 1, call.argv.end());
  if (names.empty()) names.assign(own.begin(), own.end());
  if (names.empty()) write_subscription_reply(call, kTopic, std::nullopt, reply);
  for (const std::string& name : names) {
    call.hub.listeners.unsubscribe(call.client.id, kTopic, name);
    write_subscription_reply(call, kTopic, name, reply);
  }
  call.answer_after_peers_acknowledge(std::move(text), false);
}

// A cluster client adds up what all nodes say, or asks the owner of a shard channel's slot. Subscribers stay on their
// node when the slot moves, so the owner counts them all.
uint64_t subscriber_count_for_client(const ConnectionCall& call, Topic topic, std::string_view name) {
  const auto count_on = [&](NodeId node) { return call.hub.peers->audience().count_subscribers(topic, name, node); };
  if (!call.session.of_cluster_client()) return count_on({});
  if (topic != Topic::kShardChannel) return count_on(call.hub.peers->self());
  const bool is_owner = call.sink.advertised_here({{}, sharding::key_slot(name)}, call.client.listener_kind(), nullptr);
  return is_owner ? count_on({}) : 0;
}

void pubsub(const ConnectionCall& call) {
  answer_pubsub_subcommand(call.hub.peers->audience(), call.argv, call.reply,
                           std::bind_front(subscriber_count_for_client, std::cref(call)));
}

void monitor(const ConnectionCall& call) {
  if (call.late == nullptr) return call.reply.error("ERR MONITOR isn't allowed for DENY BLOCKING client");
  if (std::exchange(call.client.monitor, true)) return;  // Redis does not answer either
  call.hub.listeners.add_monitor(call.client.id);
  call.answer_after_peers_acknowledge("+OK\r\n", false);
}

constexpr ConnectionCommand kSubscriptionAnswers[] = {
    {"MONITOR", monitor},
    {"PSUBSCRIBE", subscribe<Topic::kPattern>},
    {"PUBSUB CHANNELS", pubsub},
    {"PUBSUB NUMPAT", pubsub},
    {"PUBSUB NUMSUB", pubsub},
    {"PUBSUB SHARDCHANNELS", pubsub},
    {"PUBSUB SHARDNUMSUB", pubsub},
    {"PUNSUBSCRIBE", unsubscribe<Topic::kPattern>},
    {"SSUBSCRIBE", subscribe<Topic::kShardChannel>},
    {"SUBSCRIBE", subscribe<Topic::kChannel>},
    {"SUNSUBSCRIBE", unsubscribe<Topic::kShardChannel>},
    {"UNSUBSCRIBE", unsubscribe<Topic::kChannel>},
};

}  // namespace

std::span<const ConnectionCommand> subscription_command_handlers() { return kSubscriptionAnswers; }

}  // namespace cairn::server
