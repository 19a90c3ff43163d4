// The commands that the audit log notes: changes of users, configuration and functions, and flushes.
#pragma once

#include <string_view>

#include "server/session/parts/client_state.h"
#include "server/session/users/users.h"

namespace cairn::server {

// The action of its line. Empty: it gets none.
std::string_view audited_action(const CommandSpec& spec, const SubcommandSpec* subcommand);
// Requires: `users.audit`. `result` is a reply, of which only the kind is noted, or a word in place of one.
void audit_command(const Users& users, const ClientState& client, const Invocation& command, std::string_view result);

}  // namespace cairn::server
