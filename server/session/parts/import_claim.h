// The id under which an import of commands closes a keyspace before it takes it (docs/design/backups.md#loads).
#pragma once

#include <string_view>

namespace cairn::server {

// Such a keyspace is read-only, and an abort leaves its keys alone. So the importer can count them without a race.
inline constexpr std::string_view kClaimIdPrefix = "claim-";

}  // namespace cairn::server
