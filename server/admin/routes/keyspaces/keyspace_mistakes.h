// Finds invalid input in the requests for keyspaces. It gets 400, because 409 says that the cluster's state is in the
// way, and scripts take that for "it exists already". Pure.
#pragma once

#include <optional>

#include "server/cluster/state/directory.h"
#include "server/http/admin_message.h"

namespace cairn::server {

// Checks the prefixes and the leader zones, whose form does not depend on the other choices.
std::optional<Problem> check_prefixes_and_leader_zones(const KeyspaceRecord& wanted);
// Also finds choices that contradict each other. `directory` gives the default number of replicas.
std::optional<Problem> check_new_keyspace_settings(const KeyspaceRecord& wanted, const Directory& directory);

}  // namespace cairn::server
