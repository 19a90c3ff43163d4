// Which choices of a keyspace go together (docs/using/consistency.md#choose-a-protocol). Pure.
#pragma once

#include <string>

#include "server/cluster/state/keyspace_record.h"

namespace cairn::server {

class Directory;

size_t count_sites(const Directory& directory);  // The number of zones among the nodes that are not leaving.

// The policy that a new keyspace gets if its record names none.
sharding::Rebalancing default_rebalancing(const KeyspaceRecord& record);
// Whether the keyspace keeps its ranges, and the hash ring alone chooses their replicas.
bool is_placed_by_ring_only(const KeyspaceRecord& record);

// Why the keyspace's protocol cannot work with its sharding or its rebalancing policy, or empty if it can.
std::string check_protocol_suits_placement(const KeyspaceRecord& record);

// Why the keyspace cannot be replicated as its record says. Empty: it can.
std::string check_keyspace_replication(const KeyspaceRecord& record, const Directory& directory);

// Why the keyspace's minimum number of ranges is not allowed, or empty if it is. `whole` says that the keyspace has the
// setting `sharding: whole`.
std::string check_ranges_min_setting(const KeyspaceRecord& record, bool whole);

// Why the keyspace cannot have its leader_zones, or empty if it can. See also check_zones_have_nodes().
std::string check_leader_zones_setting(const KeyspaceRecord& record);

}  // namespace cairn::server
