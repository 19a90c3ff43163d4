// `cairnd cert`: an authority and certificates, in a folder that tls.dir can name.
#pragma once

#include "server/cli/parts/command.h"

namespace cairn::server {

// Exit code 2: an argument or a file is wrong. 1: a file cannot be written, or `cert list` has found a bad one.
void add_cert_commands(CliTable& table);

}  // namespace cairn::server
