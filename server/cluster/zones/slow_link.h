// Keeps a slow link between a primary and a standby zone from being blamed on nodes. Pure.
#pragma once

#include <map>

#include "server/cluster/state/network_diagnosis.h"

namespace cairn::server {

class Directory;

// The diagnosis blames the smaller side of a slow link, or puts both ends on probation. The primary's leaders could
// then move to the standby, and every write would cross the slow link. So that link is taken for mere distance, as long
// as the slowness cannot be that of one node.
std::map<NodeId, LinkView> without_slowness_between_zones(std::map<NodeId, LinkView> views, const Directory& directory);

}  // namespace cairn::server
