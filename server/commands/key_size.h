// Estimates how many bytes the rows of a key take, from a sample of them.
#pragma once

#include <optional>

#include "server/commands/key_access.h"

namespace cairn::server {

struct SizeEstimate {
  size_t rows_looked_at = 0;
  size_t row_overhead = 0;  // It is added to the bytes of each row's key and value.
};

// The result is exact for a key with no more rows than are looked at. Returns nothing if rows must be fetched first.
// Requires: key.found().
std::optional<size_t> estimate_size(RowView& rows, KeyAccess& key, const SizeEstimate& options);

}  // namespace cairn::server
