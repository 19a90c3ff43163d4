// The two ways in which the rows of a time series depend on their keyspace: its retention gives them deadlines, and its
// sharding decides which series a downsampling rule can link (docs/design/key-moves.md#time-series). Pure.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/key_place.h"
#include "server/commands/rows/retention.h"
#include "storage/rows/write_batch.h"

namespace cairn::server {

// Returns the operation with the deadline that a keyspace with this retention would have given to its row. Other rows
// than a series' blocks and meta row stay as they are, and so do those with a deadline. The result may point into
// `scratch`.
storage::Op with_series_deadline(storage::Op op, const Retention& retention, uint64_t now_ms, std::string& scratch);

// If the operation writes the settings of the series `key`, returns the series that they link it with, and that a rule
// could not reach once the keys with `prefixes` are in `target`. Such a series may have been deleted since.
std::vector<std::string> series_separated_from(const storage::Op& op, std::string_view key,
                                               std::span<const std::string> prefixes, KeyspaceId target);

}  // namespace cairn::server
