// The part of `cairnd config check` that looks whether the node will be able to open `audit.file` and `log.file`.
#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "base/result.h"

namespace cairn::server {

struct LogFile {
  std::string key;
  std::string origin;          // Where the key was set.
  std::filesystem::path path;  // Empty: the key is not set.
  bool creates_folders = false;
};

// Returns warnings. It fails only for a file of the packaged systemd service, whose account is known. Any other
// configuration may be meant for another machine or user.
Result<std::vector<std::string>> check_log_files(const std::vector<LogFile>& files, const std::string& config_file);

}  // namespace cairn::server
