// The table of the commands about messages.
#pragma once

#include <array>

#include "server/commands/command.h"

namespace cairn::server {

EvalStatus evaluate_publish(EvalContext& ctx, Argv argv);  // inside a transaction or a script

inline constexpr uint64_t kSubscriberFlags = kPubsub | kNoScript | kLoading | kStale | kNeedsNode | kListens;

// clang-format off
inline constexpr auto kMessageCommands = std::to_array<CommandSpec>({
    {.name = "PSUBSCRIBE", .arity = -2, .flags = kSubscriberFlags | kNamesPatterns, .categories = kAclPubsub | kAclSlow,
     .session = SessionCommand::kSubscription, .arguments = "pattern={pattern:pattern}...",
     .summary = "Listens to the channels that match patterns", .since = "2.0.0"},
    {.name = "PUBLISH", .arity = 3, .flags = kPubsub | kLoading | kStale | kFast | kSendsMessages | kNeedsNode,
     .categories = kAclPubsub | kAclFast, .place = CommandPlace::kHome, .evaluate = &evaluate_publish,
     .arguments = "channel message", .summary = "Sends a message to a channel", .since = "2.0.0",
     .differs = "Counts the receivers on all nodes"},
    {.name = "PUBSUB", .arity = -2, .flags = kNeedsNode, .categories = kAclSlow, .session = SessionCommand::kContainer,
     .summary = "Commands about channels and their listeners", .since = "2.8.0",
     .differs = "Answers for all nodes, but to a cluster client for this one"},
    {.name = "PUNSUBSCRIBE", .arity = -1, .flags = kSubscriberFlags, .categories = kAclPubsub | kAclSlow,
     .session = SessionCommand::kSubscription, .arguments = "[pattern:pattern]...",
     .summary = "Stops listening to patterns", .since = "2.0.0"},
    {.name = "SPUBLISH", .arity = 3, .flags = kPubsub | kLoading | kStale | kFast | kSendsMessages | kNeedsNode,
     .first_key = 1, .last_key = 1, .step = 1, .categories = kAclPubsub | kAclFast, .place = CommandPlace::kHome,
     .evaluate = &evaluate_publish, .key_flags = "not_key", .arguments = "shardchannel message",
     .summary = "Sends a message to a shard channel", .since = "7.0.0"},
    {.name = "SSUBSCRIBE", .arity = -2, .flags = kSubscriberFlags | kNamesChannels, .first_key = 1, .last_key = -1, .step = 1,
     .categories = kAclPubsub | kAclSlow, .session = SessionCommand::kSubscription, .key_flags = "not_key",
     .arguments = "shardchannel...", .summary = "Listens to shard channels", .since = "7.0.0",
     .differs = "Takes channels of several slots. Only a cluster client is told MOVED"},
    {.name = "SUBSCRIBE", .arity = -2, .flags = kSubscriberFlags | kNamesChannels, .categories = kAclPubsub | kAclSlow,
     .session = SessionCommand::kSubscription, .arguments = "channel...", .summary = "Listens to channels",
     .since = "2.0.0"},
    {.name = "SUNSUBSCRIBE", .arity = -1, .flags = kSubscriberFlags, .first_key = 1, .last_key = -1, .step = 1,
     .categories = kAclPubsub | kAclSlow, .session = SessionCommand::kSubscription, .key_flags = "not_key",
     .arguments = "[shardchannel]...", .summary = "Stops listening to shard channels", .since = "7.0.0"},
    {.name = "UNSUBSCRIBE", .arity = -1, .flags = kSubscriberFlags, .categories = kAclPubsub | kAclSlow,
     .session = SessionCommand::kSubscription, .arguments = "[channel]...", .summary = "Stops listening to channels",
     .since = "2.0.0"},
});

inline constexpr auto kMonitorCommands = std::to_array<CommandSpec>({
    {.name = "MONITOR", .arity = 1, .flags = kAdmin | kNoScript | kLoading | kStale | kListens,
     .categories = kAclAdmin | kAclSlow | kAclDangerous, .session = SessionCommand::kOther,
     .summary = "Shows the commands that come through this node", .since = "1.0.0",
     .differs = "Commands of this node's clients, as they arrive. Those of a script follow when it is done"},
});
// clang-format on

}  // namespace cairn::server
