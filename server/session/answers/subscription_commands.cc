// SUBSCRIBE and its kin, PUBSUB and MONITOR.
#include "base/ascii.h"
#include "server/commands/info/command_info.h"
#include "server/commands/rows/glob.h"
#include "server/session/connection_commands.h"
#include "server/session/session.h"

namespace cairn::server {
namespace {

constexpr std::string_view kTooManySubscriptions =
    "ERR too many subscriptions on this node: the limits are 4000000, 10000 patterns, and 33554432 bytes of names";

void confirm(const ConnectionCall& call, Topic topic, std::optional<std::string_view> name, RespWriter& reply) {
  const auto count = [&](Topic of) { return call.hub.listeners.subscriptions().of(call.client.id, of).size(); };
  const size_t plain = count(Topic::kChannel) + count(Topic::kPattern), sharded = count(Topic::kShardChannel);
  call.client.subscribed = plain + sharded > 0;
  reply.push(3);
  reply.bulk(ascii_lower(call.spec.name));
  name ? reply.bulk(*name) : reply.null();
  reply.integer(static_cast<int64_t>(topic == Topic::kShardChannel ? sharded : plain));
}

// Who has the confirmation gets every later message, on whichever node it is published.
template <Topic kTopic>
void subscribe(const ConnectionCall& call) {
  std::string text;
  RespWriter reply(text, call.client.proto);
  for (const std::string_view name : call.argv.subspan(1)) {
    if (!call.hub.listeners.subscribe(call.client.id, kTopic, name)) {
      reply.error(kTooManySubscriptions);
      break;
    }
    confirm(call, kTopic, name, reply);
  }
  call.answer_when_heard(std::move(text), false);
}

template <Topic kTopic>
void unsubscribe(const ConnectionCall& call) {
  std::string text;
  RespWriter reply(text, call.client.proto);
  const auto& own = call.hub.listeners.subscriptions().of(call.client.id, kTopic);
  std::vector<std::string> names(call.argv.begin() + 1, call.argv.end());
  if (names.empty()) names.assign(own.begin(), own.end());
  if (names.empty()) confirm(call, kTopic, std::nullopt, reply);
  for (const std::string& name : names) {
    call.hub.listeners.unsubscribe(call.client.id, kTopic, name);
    confirm(call, kTopic, name, reply);
  }
  call.answer_when_heard(std::move(text), false);
}

// A cluster client adds up what all nodes say, or asks the owner of a shard channel's slot. Subscribers stay on their
// node when the slot moves, so the owner counts them all.
uint64_t subscribers_of(const ConnectionCall& call, Topic topic, std::string_view name) {
  const auto count_on = [&](NodeId node) { return call.hub.peers->audience().count(topic, name, node); };
  if (!call.session.of_cluster_client()) return count_on({});
  if (topic != Topic::kShardChannel) return count_on(call.hub.peers->self());
  return call.sink.advertised_here({{}, sharding::key_slot(name)}, call.client.listener_kind(), nullptr) ? count_on({})
                                                                                                         : 0;
}

std::vector<std::string_view> names_with_listeners(const ConnectionCall& call, Topic topic) {
  std::vector<std::string_view> names;
  for (const auto& [name, counts] : call.hub.peers->audience().names(topic)) {
    if ((call.argv.size() < 3 || glob_matches(call.argv[2], name)) && subscribers_of(call, topic, name) != 0)
      names.push_back(name);
  }
  return names;
}

template <Topic kTopic>
void channels(const ConnectionCall& call) {
  if (call.argv.size() > 3) return call.reply.error(odd_arguments("PUBSUB", call.argv[1]));
  const auto names = names_with_listeners(call, kTopic);
  call.reply.array(names.size());
  for (const std::string_view name : names) call.reply.bulk(name);
}

template <Topic kTopic>
void numsub(const ConnectionCall& call) {
  call.reply.array(2 * (call.argv.size() - 2));
  for (const std::string_view name : call.argv.subspan(2)) {
    call.reply.bulk(name);
    call.reply.integer(static_cast<int64_t>(subscribers_of(call, kTopic, name)));
  }
}

void numpat(const ConnectionCall& call) { call.reply.integer(std::ssize(names_with_listeners(call, Topic::kPattern))); }

void monitor(const ConnectionCall& call) {
  if (call.late == nullptr) return call.reply.error("ERR MONITOR isn't allowed for DENY BLOCKING client");
  if (std::exchange(call.client.monitor, true)) return;  // Redis does not answer either
  call.hub.listeners.monitor(call.client.id);
  call.answer_when_heard("+OK\r\n", false);
}

constexpr ConnectionCommand kSubscriptionAnswers[] = {
    {"MONITOR", monitor},
    {"PSUBSCRIBE", subscribe<Topic::kPattern>},
    {"PUBSUB CHANNELS", channels<Topic::kChannel>},
    {"PUBSUB NUMPAT", numpat},
    {"PUBSUB NUMSUB", numsub<Topic::kChannel>},
    {"PUBSUB SHARDCHANNELS", channels<Topic::kShardChannel>},
    {"PUBSUB SHARDNUMSUB", numsub<Topic::kShardChannel>},
    {"PUNSUBSCRIBE", unsubscribe<Topic::kPattern>},
    {"SSUBSCRIBE", subscribe<Topic::kShardChannel>},
    {"SUBSCRIBE", subscribe<Topic::kChannel>},
    {"SUNSUBSCRIBE", unsubscribe<Topic::kShardChannel>},
    {"UNSUBSCRIBE", unsubscribe<Topic::kChannel>},
};

}  // namespace

std::span<const ConnectionCommand> subscription_answers() { return kSubscriptionAnswers; }

}  // namespace cairn::server
