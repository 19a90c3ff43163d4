// `cairnd import` and `cairnd verify`.
#pragma once

#include "base/result.h"
#include "server/cli/parts/command.h"

namespace cairn::server {

struct ClientAccess;

// Adds the options shared by all commands that connect to a client port. Below, `option` is the name of the option that
// gives the addresses.
void add_client_access_arguments(std::vector<CliArgument>& arguments);
Result<ClientAccess> client_access_from_options(const CliInput& input, std::string_view option);

// The commands exit with 2 if an argument or the login is wrong, and with 1 after any other error or a difference.
void add_transfer_commands(CliTable& table);

}  // namespace cairn::server
