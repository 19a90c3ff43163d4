// The chunks of a long field are named by the version of their hash and by a version of their own. RENAME, COPY and
// MOVE give the hash a new version and keep those of the fields, which another range may have given out. Invariant: no
// two fields of one hash have the same version.
#pragma once

#include <cstdint>
#include <string_view>

#include "server/commands/rows/row_view.h"

namespace cairn::server {

// Makes the range of the key `target` skip the versions of the long fields of the hash `source`, whose own version is
// `owner`. Both are key prefixes, and may be the same. Returns false if rows must be fetched first.
bool skip_chunk_versions(RowView& rows, std::string_view source, uint64_t owner, std::string_view target);

}  // namespace cairn::server
