// The configuration as the admin API shows it.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

#include "config/node_config.h"

namespace cairn::server {

// The value of a secret key is never shown.
nlohmann::json key_json(const config::KeySpec& key, const config::NodeConfig& config);
nlohmann::json config_json(const config::NodeConfig& config);
// Returns the ETag of config_json(). It changes when a shown value or a secret changes, and with each new process.
std::string config_tag(const config::NodeConfig& config);

}  // namespace cairn::server
