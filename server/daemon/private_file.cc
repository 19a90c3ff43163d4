#include "server/daemon/private_file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <system_error>

#include "server/observe/logging.h"
#include "storage/io/real_file_system.h"

namespace cairn::server {

Result<void> write_private_file(const std::string& dir, std::string_view name, std::string_view bytes) {
  const auto fs = storage::make_real_file_system();
  const std::string path = fmt::format("{}/{}", dir, name), fresh = path + ".tmp";
  ::unlink(fresh.c_str());
  const int fd = ::open(fresh.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (fd < 0) return Error{ErrorCode::kIoError, std::generic_category().message(errno)};
  ::close(fd);
  CAIRN_TRY(const auto file, fs->open(fresh, storage::OpenMode::kReadWrite));
  CAIRN_TRY_VOID(file->write_at(0, bytes));
  CAIRN_TRY_VOID(file->sync());
  CAIRN_TRY_VOID(fs->rename(fresh, path));
  return fs->sync_dir(dir);
}

bool has_identity_file(const std::string& data_dir) { return ::access((data_dir + "/IDENTITY").c_str(), F_OK) == 0; }

std::string PrivateFile::read() {
  if (::access(path().c_str(), F_OK) != 0) return written_.emplace();
  if (!has_identity_file(dir_)) return {};
  const Result<std::string> bytes = storage::read_file(*storage::make_real_file_system(), path());
  if (bytes) return written_.emplace(*bytes);
  is_unreadable_ = true;
  log_line(LogLevel::kWarn, fmt::format("{} cannot be read: {}", path(), bytes.error().message));
  return {};
}

bool PrivateFile::keep(const std::string& bytes) {
  if (written_ == bytes) return true;
  if (is_unreadable_) return false;
  const Result<void> done = write_private_file(dir_, name_, bytes);
  if (done) written_ = bytes;
  if (!done && !has_failed_)
    log_line(LogLevel::kWarn, fmt::format("{} could not be written: {}", path(), done.error().message));
  has_failed_ = !done;
  return done.has_value();
}

}  // namespace cairn::server
