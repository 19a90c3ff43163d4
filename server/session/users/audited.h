// The commands that the audit log notes: changes of users, configuration and functions, and flushes.
#pragma once

#include <string_view>

#include "server/session/connection/client_state.h"
#include "server/session/users/users.h"

namespace cairn::server {

// Returns the action under which the audit log notes a command, or an empty text if it does not note it.
std::string_view audited_action(const CommandSpec& spec, const SubcommandSpec* subcommand);
// Writes a command's line into the audit log. `result` is the reply, of which only the kind is noted, or else "begun"
// or "in EXEC". Requires: `users.audit` is set.
void audit_command(const Users& users, const ClientState& client, const Invocation& command, std::string_view result);

}  // namespace cairn::server
