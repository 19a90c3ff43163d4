// What nodes ask each other on behalf of subcommands of their clients, and what a leader asks itself.
#pragma once

#include <span>

#include "server/commands/command.h"

namespace cairn::server {

// Arguments: keys. Those that are due go, the others stay. Never sent to another node.
extern const CommandSpec kExpireDueCommand;
// argv: name, key. Replies bytes of all rows of the key, or null.
extern const CommandSpec kMemoryUsageCommand;
// argv: name, most keys to answer. Replies keys of the call's slot; with an empty second argument their number.
extern const CommandSpec kSlotKeysCommand;

}  // namespace cairn::server
