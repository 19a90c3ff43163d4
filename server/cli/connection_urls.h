// What `cairnd urls` prints: how clients connect to a node, and how a person logs in to its console.
#pragma once

#include <string>

#include "config/node_config.h"

namespace cairn::server {

// The URL for Redis clients, with the password. `internal` needs a node that has client.internal_listen.
std::string client_url(const config::NodeConfig& config, bool internal);

// The URLs for clients and the console, with the admin token, as lines for people.
std::string connection_text(const config::NodeConfig& config);

}  // namespace cairn::server
