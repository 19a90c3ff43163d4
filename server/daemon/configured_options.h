// Translates a node's configuration into the options and addresses of the parts of its process.
#pragma once

#include <array>
#include <string>
#include <utility>

#include "server/cluster/state/node_options.h"
#include "server/daemon/cluster_port.h"
#include "server/daemon/daemon.h"
#include "server/daemon/node_secrets.h"
#include "server/http/http_guard.h"
#include "server/net/client_server.h"

namespace cairn::server {

config::NodeSettings node_settings(const config::NodeConfig& config);
NodeOptions node_options(const config::NodeConfig& config, const StartFlags& flags, std::string cluster_address);
ClientServer::Options client_options(const config::NodeConfig& config);
GuardOptions guard_options(const config::NodeConfig& config, const NodeSecrets& secrets);
double processors_of(const config::NodeConfig& config);

ClusterPort cluster_port(const config::NodeConfig& config);
// Returns the address for cluster clients that the node announces when it joins. It binds ports to find a free one.
Result<std::string> offered_cluster_address(const config::NodeConfig& config);
// These ports are bound at the start and listen only later. Meanwhile the kernel would let the cluster port take them.
std::array<std::pair<PortKind, std::string>, 3> late_ports(const config::NodeConfig& config);
bool is_bound_before_listening(const config::NodeConfig& config, const std::string& address);
std::string client_ports_text(const config::NodeConfig& config);

}  // namespace cairn::server
