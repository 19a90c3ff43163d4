// The routes that renumber a keyspace and remove its prefix rules. Each says beforehand what it will change.
#pragma once

#include "server/admin/admin_api.h"

namespace cairn::server {

void add_rule_upkeep_routes(RouteTable& table, const AdminSources& sources);

}  // namespace cairn::server
