// What nodes ask each other on behalf of subcommands of their clients, and what a leader asks itself.
#pragma once

#include <span>

#include "server/commands/command.h"

namespace cairn::server {

// Deletes those of its argument keys that have expired. It is never sent to another node.
extern const CommandSpec kExpireDueCommand;
// Takes a key, and replies with the size in bytes of all its rows, or with null.
extern const CommandSpec kMemoryUsageCommand;
// Takes a limit, and replies with at most so many keys of the call's slot. With an empty limit it replies with their
// number.
extern const CommandSpec kSlotKeysCommand;

}  // namespace cairn::server
