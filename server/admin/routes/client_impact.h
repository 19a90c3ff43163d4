// Tells what the state of the cluster means for its clients now: whether all keys are served, and where they are not.
#pragma once

#include <nlohmann/json_fwd.hpp>

namespace cairn::server {

class NodeAdmin;

// Whether the node knows of nothing that keeps a client from reading or writing some key.
bool serves_all_keys(const NodeAdmin& node);

// The health messages are about ranges and nodes. This begins the hints of `messages`, which is the list of
// /v1/cluster, with the effect on keyspaces, so that the console and the command line both show it.
void add_client_impact(nlohmann::json& messages, const NodeAdmin& node);

}  // namespace cairn::server
