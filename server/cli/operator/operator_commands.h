// The commands that ask the admin API, by topic (*_commands.cc).
#pragma once

#include "server/cli/parts/command.h"

namespace cairn::server {

void add_check_command(CliTable& table);
void add_node_commands(CliTable& table);
void add_range_commands(CliTable& table);
void add_keyspace_commands(CliTable& table);
void add_job_commands(CliTable& table);
void add_upgrade_commands(CliTable& table);
void add_storage_commands(CliTable& table);
void add_transaction_commands(CliTable& table);
void add_hot_keys_command(CliTable& table);
void add_trace_command(CliTable& table);
void add_user_commands(CliTable& table);  // user, token and acl
void add_recover_command(CliTable& table);
void add_live_config_commands(CliTable& table);  // in the group `config`
void add_api_commands(CliTable& table);

}  // namespace cairn::server
