// A configuration and a change of it, in the terms of acl::check_access_change().
#pragma once

#include "config/node_config.h"
#include "server/commands/acl/access_change.h"
#include "server/runtime/config_change.h"

namespace cairn::server {

acl::NodeLocks locks_of(const config::NodeConfig& config);
// `requested` has the keys of CONFIG SET or of a PATCH. It is empty for a reload.
acl::Intent intent_of(const config::NodeConfig& next, const ConfigValues& requested);

}  // namespace cairn::server
