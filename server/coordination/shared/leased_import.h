// Which data import is active in a keyspace, for commands that do not run on the leader of a range: those at the
// coordinator of a transaction across ranges, and those in a convergent range
// (docs/design/backups.md#fencing).
#pragma once

#include "server/commands/import.h"
#include "server/session/hub.h"

namespace cairn::server {

// Returns the number of the keyspace's active import, or 0. A node that cannot be sure that its cluster metadata is
// current may have missed the end of the import, so it gets an unconfirmed number.
inline uint64_t leased_import(KeyspaceId keyspace, SessionHub& hub) {
  const auto followed = hub.keyspaces.imports.find(keyspace);
  if (followed == hub.keyspaces.imports.end()) return 0;
  const bool is_current = hub.shared->check_freshness_and_renew_lease() == ClusterWideValues::Currency::kCurrent;
  const uint64_t import = import_number(followed->second);
  return is_current ? import : as_unconfirmed(import);
}

}  // namespace cairn::server
