// Small files in the data directory that only the node's user may read.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/result.h"

namespace cairn::server {

// Replaces the file as a whole and durably, with mode 0600.
Result<void> write_private_file(const std::string& dir, std::string_view name, std::string_view bytes);

// Keeps such a file in step with what it should say. Thread safety: none.
class PrivateFile {
 public:
  PrivateFile(std::string dir, std::string_view name) : dir_(std::move(dir)), name_(name) {}

  std::string path() const { return dir_ + "/" + name_; }
  // Empty if there is no file. A directory without an identity may join any cluster, so its files do not count.
  std::string read();
  // Writes only what differs. False: it could not be written, which the log says once. Call it again later.
  bool keep(const std::string& bytes);

 private:
  const std::string dir_, name_;
  std::optional<std::string> written_;  // None: what the file has is not known.
  bool has_failed_ = false;
  bool is_unreadable_ = false;  // Such a file is never replaced, because it may have the only copy of a secret.
};

bool has_identity_file(const std::string& data_dir);

}  // namespace cairn::server
