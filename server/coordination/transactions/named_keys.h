// What the keys that a transaction's commands name tell about it, before it runs. Pure.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "server/call/command_call.h"

namespace cairn::server {

std::vector<std::string_view> named_keys_of(std::span<const OwnedCommand> commands);  // The views point into them.

// Redis serves the clients that are blocked on a key right after the write that has filled it, and a leader only after
// the commit. Returns true if a later command could see or remove what those on `awaited_keys` should have got.
bool would_pass_blocked_clients(std::span<const OwnedCommand> commands, const KeyNames& awaited_keys);

}  // namespace cairn::server
