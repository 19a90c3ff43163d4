// Which retention, window and size limit a keyspace may choose, and what its tablets are told of them. Pure.
#pragma once

#include <string>

#include "server/cluster/state/keyspace_record.h"
#include "storage/compaction/options.h"

namespace cairn::server {

// The limits of both a retention and a window, in ms.
inline constexpr uint64_t kKeptMsMin = 1000;
inline constexpr uint64_t kKeptMsMax = uint64_t{100} * 365 * 24 * 60 * 60 * 1000;

// Why the keyspace cannot have the retention and the window of `record`, or empty if it can. `created_with_retention`
// says that it was created with a retention, or is being created with one.
std::string check_retention_setting(const KeyspaceRecord& record, bool created_with_retention);

// Why the keyspace cannot have the size limit and the policy of `record`, or empty if it can.
std::string check_size_limit_setting(const KeyspaceRecord& record);

storage::TimeWindows compaction_time_windows_of(KeyspaceId id, const KeyspaceRecord& record);

}  // namespace cairn::server
