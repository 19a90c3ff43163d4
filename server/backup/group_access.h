// Lets nodes with different user ids share a directory of backups (docs/operating/backups.md#stores).
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>

#include "base/result.h"

namespace cairn::server::backup {

// Returns the group of a directory if that group may write to it. The operator has then meant it to be shared.
std::optional<gid_t> group_that_may_write(const std::string& directory);
// Creates a folder in which all members of the group may write, whatever the umask is. Succeeds if it exists.
Result<void> create_folder_for_group(const std::string& path, gid_t group);
// Lets the group read a file. It does nothing if this process is no member, or the file system has no such rights.
void let_group_read(const std::string& path, gid_t group);

}  // namespace cairn::server::backup
