// A second name for a file, also on file systems without hard links, such as exFAT and many SMB and FUSE mounts.
#pragma once

#include <string>

#include "storage/io/file_system.h"

namespace cairn::storage {

// Makes `to` a hard link to `from`, or a synced copy if FileSystem::link() answers kUnsupported. The caller syncs the
// directory. An error leaves no file, but a crash may leave a part of the copy.
// Requires: nobody writes to `from` any more.
Result<void> link_or_copy(FileSystem& fs, const std::string& from, const std::string& to);

}  // namespace cairn::storage
