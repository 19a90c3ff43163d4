// Reads from the backup catalog what the admin API tells about its jobs beyond their own texts.
#pragma once

#include <cstdint>
#include <string>

namespace cairn::server {

struct BackupCatalog;

// Names what the job was ordered to do, in words that hold while it runs and after any result. Empty: it is unknown.
std::string backup_job_title(const BackupCatalog& catalog, uint64_t serial);

}  // namespace cairn::server
