// Decides whether some of a range's replicas are enough for a snapshot, or for a restore that replaces the range. Pure.
#pragma once

#include <vector>

#include "base/result.h"
#include "base/types.h"

namespace cairn::sharding {
struct RangeDescriptor;
}

namespace cairn::server {

class Directory;

// Whether a minority of an eventually consistent keyspace's replicas may have acknowledged writes: by its settings, or
// because clients use CAIRN.WITH ONE. A restore may then delete its keys only if every replica is in the safety backup.
bool takes_minority_writes(const Directory& directory, KeyspaceId keyspace);

bool is_majority_of(const sharding::RangeDescriptor& range, const std::vector<NodeId>& nodes);
// Whether these nodes overlap every write quorum of an eventually consistent range, in every site.
bool overlaps_every_write_quorum(const sharding::RangeDescriptor& range, const std::vector<NodeId>& nodes,
                                 const Directory& directory);
// Returns the members of an eventually consistent range that are not among `answering`, if they may have acknowledged
// writes that none of those nodes has. Otherwise the result is empty.
std::vector<NodeId> indispensable_absent_members(const sharding::RangeDescriptor& range,
                                                 const std::vector<NodeId>& answering, const Directory& directory);
// Checks that these nodes can supply every acknowledged write of a range. The error says what is missing.
Result<void> check_replicas_for_replacement(const sharding::RangeDescriptor& range,
                                            const std::vector<NodeId>& answering, const Directory& directory);

}  // namespace cairn::server
