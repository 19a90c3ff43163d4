// Passes the requests of the lab's page on to the admin API of a node. A browser lets the page call only the lab.
#pragma once

#include "server/cli/lab/rig/lab_cluster.h"
#include "server/http/route.h"

namespace cairn::server {

void add_node_call_route(RouteTable& table, LabCluster& rig);

}  // namespace cairn::server
