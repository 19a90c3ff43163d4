// The part of `cairnd config check` that looks whether the node will be able to open `audit.file` and `log.file`.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "config/node_config.h"

namespace cairn::server {

// Returns warnings. It fails only for a file of the packaged systemd service, whose account is known. Any other
// configuration may be meant for another machine or user.
Result<std::vector<std::string>> check_log_files(const config::NodeConfig& config, const std::string& config_file);

}  // namespace cairn::server
