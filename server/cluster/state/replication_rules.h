// Which choices of a keyspace go together (docs/using/consistency.md#choose-a-protocol). Pure.
#pragma once

#include <string>

#include "server/cluster/state/directory.h"

namespace cairn::server {

size_t count_sites(const Directory& directory);  // The number of zones among the nodes that are not leaving.

// Why the keyspace cannot be replicated as its record says. Empty: it can.
std::string check_keyspace_replication(const KeyspaceRecord& record, const Directory& directory);

// Why the keyspace's minimum number of ranges is not allowed, or empty if it is. `whole` says that the keyspace has the
// setting `sharding: whole`.
std::string check_ranges_min_setting(const KeyspaceRecord& record, bool whole, uint32_t level);

// Why the keyspace cannot have its leader_zones, or empty if it can. A zone that no node has yet is allowed.
std::string check_leader_zones_setting(const KeyspaceRecord& record, uint32_t level);

}  // namespace cairn::server
