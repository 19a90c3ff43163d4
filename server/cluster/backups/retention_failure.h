// Finds out from the results of the last jobs whether a store's retention is failing. Pure.
#pragma once

#include <string>
#include <string_view>

#include "server/cluster/backups/backup_catalog.h"

namespace cairn::server {

// In the result of a backup job, this text precedes the reason why its retention has failed.
inline constexpr std::string_view kRetentionFailureText = "; but old ones were not cleared: ";

// Returns the last job that has applied the retention rules of `store`, if it could not delete all that it should have.
// Returns null otherwise, and if the store has no rules.
const BackupCatalog::Ended* job_with_failed_retention(const BackupCatalog& catalog, const std::string& store);
std::string_view retention_failure_of(const BackupCatalog::Ended& job);  // Returns the reason, or an empty text.

}  // namespace cairn::server
