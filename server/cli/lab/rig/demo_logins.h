// Whether a demo without admin.token needs a login, and the tokens that its nodes have generated for that case.
#pragma once

#include <string>

#include "server/cli/lab/rig/demo_cluster_directory.h"

namespace cairn::server {

// It reads the nodes' files, because the nodes of a lab may all be dead.
bool demo_needs_login(const DemoClusterDirectory& files);
// The token with which the demo asks one of its nodes. Empty: it needs none.
std::string demo_token_for(const DemoClusterDirectory& files, const DemoNode& node);

// The peer secret that a new node of the demo needs. Empty: it needs none.
std::string demo_peer_secret(const DemoClusterDirectory& files);

}  // namespace cairn::server
