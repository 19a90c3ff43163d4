#include "server/commands/messages/publish.h"

#include "server/commands/info/command_info.h"
#include "server/commands/key_access.h"
#include "server/commands/messages/message_commands.h"
#include "server/commands/messages/subscriber_counts.h"
#include "server/commands/rows/glob.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {

int64_t queue_message_for_subscribers(EvalContext& ctx, Notice message) {
  const SubscriberCounts* audience = ctx.rows.audience;
  const uint64_t receivers = audience == nullptr ? 0 : audience->count_receivers(message.kind, message.name);
  if (receivers > 0) ctx.rows.notices.push_back(std::move(message));
  return static_cast<int64_t>(receivers);
}

EvalStatus publish_encoded_messages(EvalContext& ctx, Argv argv) {
  int64_t receivers = 0;
  for (Decoder in(argv.back()); !in.at_end();) {
    auto message = Notice::decode(in);
    if (!message || (message->kind != Notice::Kind::kMessage && message->kind != Notice::Kind::kShardMessage))
      return fail(ctx, "ERR internal error: the message could not be read");
    receivers = queue_message_for_subscribers(ctx, std::move(*message));
  }
  return answer(ctx, receivers);
}

}  // namespace

uint16_t message_ordering_slot(const Notice& message) {
  return message.kind == Notice::Kind::kShardMessage ? sharding::key_slot(message.name) : 0;
}

Notice notice_from_publish_command(Argv publish) {
  const bool sharded = equals_ignoring_case(publish[0], "SPUBLISH");
  return {sharded ? Notice::Kind::kShardMessage : Notice::Kind::kMessage, std::string(publish[1]),
          std::string(publish[2])};
}

EvalStatus evaluate_publish(EvalContext& ctx, Argv argv) {
  // A PUBLISH that a client sends by itself becomes a kPublishCommand. So this one is part of a script or a
  // transaction.
  const int64_t receivers = queue_message_for_subscribers(ctx, notice_from_publish_command(argv));
  if (receivers > 0) ctx.rows.audience->note_script_message();
  return answer(ctx, receivers);
}

size_t answer_pubsub_subcommand(const SubscriberCounts& audience, Argv argv, RespWriter& reply,
                                CountSubscribers count) {
  if (!count) count = [&](Topic topic, std::string_view name) { return audience.count_subscribers(topic, name, {}); };
  const std::string_view subcommand = look_up(argv).subcommand->name;
  const Topic topic = subcommand == "NUMPAT"            ? Topic::kPattern
                      : subcommand.starts_with("SHARD") ? Topic::kShardChannel
                                                        : Topic::kChannel;
  const auto lock = audience.lock();
  if (subcommand.ends_with("NUMSUB")) {
    reply.array(2 * (argv.size() - 2));
    for (const std::string_view name : argv.subspan(2)) {
      reply.bulk(name);
      reply.integer(static_cast<int64_t>(count(topic, name)));
    }
    return argv.size() - 2;
  }
  if (subcommand == "HELP" || argv.size() > 3) {
    subcommand == "HELP" ? answer_help(*find_command(argv[0]), reply) : reply.error(odd_arguments("PUBSUB", argv[1]));
    return 0;
  }
  std::vector<std::string_view> names;
  for (const auto& [name, counts] : audience.names(topic)) {
    if ((argv.size() < 3 || glob_matches(argv[2], name)) && count(topic, name) != 0) names.push_back(name);
  }
  if (topic == Topic::kPattern) {
    reply.integer(std::ssize(names));
  } else {
    reply.array(names.size());
    for (const std::string_view name : names) reply.bulk(name);
  }
  return audience.names(topic).size();
}

const CommandSpec kPublishCommand = internal_command("\x01PUBLISH", 2, kSendsMessages, &publish_encoded_messages);

}  // namespace cairn::server
