// Files of the engine as text, for `cairnd dump sst|manifest`.
#pragma once

#include <string>

#include "base/result.h"
#include "storage/io/file_system.h"

namespace cairn::storage {

Result<std::string> dump_sstable(FileSystem& fs, const std::string& path, bool rows);
Result<std::string> dump_manifest(FileSystem& fs, const std::string& path);

}  // namespace cairn::storage
