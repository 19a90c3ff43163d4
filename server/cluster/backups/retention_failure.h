// Finds out from the results of the last jobs whether a store's retention is failing. Pure.
#pragma once

#include <string>

#include "server/cluster/backups/backup_catalog.h"

namespace cairn::server {

// Returns the last job that has applied the retention rules of `store`, if it could not delete all that it should have.
// Returns null otherwise, and if the store has no rules.
const BackupCatalog::Ended* job_with_failed_retention(const BackupCatalog& catalog, const std::string& store);

}  // namespace cairn::server
