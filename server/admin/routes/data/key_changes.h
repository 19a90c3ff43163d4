// The routes with which an admin changes a single key.
#pragma once

#include "server/admin/admin_api.h"

namespace cairn::server {

// Adds POST /v1/keys/delete and POST /v1/keys/expire. The user's ACL rules must allow DEL, PEXPIRE or PERSIST.
void add_key_change_routes(RouteTable& table, const AdminSources& sources);

}  // namespace cairn::server
