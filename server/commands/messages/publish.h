// A message goes through the home of its channel, the leader of one range. That gives all subscribers one order.
#pragma once

#include <functional>

#include "server/commands/command.h"
#include "server/commands/rows/notice.h"

namespace cairn::server {

// Returns the slot whose range leader orders this message. All PUBLISH channels share one slot, so a publisher's order
// holds across channels.
uint16_t message_ordering_slot(const Notice& message);

Notice notice_from_publish_command(Argv publish);  // Makes the notice of a PUBLISH or SPUBLISH command.

// Brings encoded messages to the range that orders their channel. The reply is the number of receivers of the last one.
// It may be sent again, because nodes drop a message whose sender and number they have seen.
extern const CommandSpec kPublishCommand;

// Answers a known subcommand of PUBSUB. It counts the subscribers of all nodes, unless `count` is given. Returns the
// number of names that it has examined. It may be called on any thread.
using CountSubscribers = std::function<uint64_t(Topic, std::string_view name)>;
size_t answer_pubsub_subcommand(const SubscriberCounts& audience, Argv argv, RespWriter& reply,
                                CountSubscribers count = {});

}  // namespace cairn::server
