// Which retention and window a keyspace may choose, and what its tablets are told of them. Pure.
#pragma once

#include <string>

#include "server/cluster/state/keyspace_record.h"
#include "storage/compaction/options.h"

namespace cairn::server {

// Both a retention and a window lie between these.
inline constexpr uint64_t kKeptMsMin = 1000;
inline constexpr uint64_t kKeptMsMax = uint64_t{100} * 365 * 24 * 60 * 60 * 1000;

// Why the keyspace cannot have the retention and the window of `record`; empty: it can. `retained`: it was made with a
// retention, or is being made with one. `level`: of the cluster.
std::string retention_objection(const KeyspaceRecord& record, bool retained, uint32_t level);

storage::TimeWindows windows_of(KeyspaceId id, const KeyspaceRecord& record);

}  // namespace cairn::server
