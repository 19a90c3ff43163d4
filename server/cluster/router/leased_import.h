// The import that a keyspace follows, for evaluations that no leader of a range orders: those at the origin of a
// transaction across ranges, and those in a convergent range (docs/internals/decisions/imports.md#the-fence).
#pragma once

#include "server/commands/import.h"
#include "server/session/hub.h"

namespace cairn::server {

// Returns the import as in RowView::import. A node without a lease on its copy of group 0 may have missed the end of
// the import, so it gets kUnconfirmedImport.
inline uint64_t leased_import(KeyspaceId keyspace, SessionHub& hub) {
  const auto followed = hub.keyspaces.imports.find(keyspace);
  if (followed == hub.keyspaces.imports.end()) return 0;
  const bool is_current = hub.shared->currency() == ClusterWideValues::Currency::kCurrent;
  return is_current ? import_number(followed->second) : kUnconfirmedImport;
}

}  // namespace cairn::server
