#include "server/daemon/user_file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <pthread.h>
#include <unistd.h>

#include <system_error>

#include "base/checksum.h"
#include "base/codec.h"
#include "server/commands/acl/user_table.h"
#include "server/daemon/private_file.h"
#include "server/observe/logging.h"
#include "storage/io/real_file_system.h"

namespace cairn::server {
namespace {
constexpr std::string_view kUsersMagic = "CAIRNUS1";

std::string encode_user_file(const std::string& row) {
  std::string bytes(kUsersMagic);
  put_u32(bytes, crc32c(row));
  return bytes + row;
}

Result<acl::UserTable> decode_user_file(std::string_view bytes) {
  constexpr size_t kHeadBytes = kUsersMagic.size() + 4;
  const auto damaged = [](std::string why) { return Error{ErrorCode::kCorruption, std::move(why)}; };
  if (bytes.size() <= kHeadBytes) return damaged("it is too short");
  if (!bytes.starts_with(kUsersMagic)) return damaged("it is no file of users, or one of a later version");
  const std::string row(bytes.substr(kHeadBytes));
  if (encode_user_file(row) != bytes) return damaged("its checksum is wrong");
  acl::UserTable table = acl::UserTable::decode(row);
  if (table.encode() != row) return damaged("this version cannot read its users");
  return table;
}

// Returns a user table that lets nobody in. It has a user with a role, so that the admin API demands a login too.
Users::Table deny_all_user_table() {
  acl::UserTable table;
  table.next_version();
  table.put({.name = std::string(acl::kDefaultName), .role = acl::Role::kViewer});
  return std::make_shared<const acl::UserTable>(std::move(table));
}
}  // namespace

Users::Table saved_users_of(const std::string& data_dir) {
  const std::string path = data_dir + "/USERS";
  if (::access(path.c_str(), F_OK) != 0) return std::make_shared<const acl::UserTable>();
  const Result<std::string> bytes = storage::read_file(*storage::make_real_file_system(), path);
  Result<acl::UserTable> table = bytes ? decode_user_file(*bytes) : bytes.error();
  return table ? std::make_shared<const acl::UserTable>(std::move(*table)) : deny_all_user_table();
}

Users::Table UserFile::load() {
  const auto exists = [](const std::string& path) { return ::access(path.c_str(), F_OK) == 0; };
  // A directory without an identity may join any cluster, so what it has known of another one does not count.
  // If it has data, the node refuses to start, and the operator may yet restore the identity.
  const bool has_run = exists(dir_ + "/IDENTITY") || exists(dir_ + "/shard-0/CURRENT");
  if (!has_run) {
    ::unlink(no_users_path_.c_str());
    ::unlink(path_.c_str());
  }
  if (!exists(path_)) {
    if (exists(no_users_path_)) return std::make_shared<const acl::UserTable>();
    if (has_run)
      log_line(LogLevel::kInfo, "neither USERS nor NO_USERS exists, so the users come from the system range");
    return nullptr;
  }
  const Result<std::string> bytes = storage::read_file(*storage::make_real_file_system(), path_);
  Result<acl::UserTable> table = bytes ? decode_user_file(*bytes) : bytes.error();
  if (!table) {
    log_line(LogLevel::kError,
             fmt::format("{} cannot be used: {}. Nobody can log in until the users are loaded from the system range",
                         path_, table.error().message));
    return deny_all_user_table();
  }
  written_ = *bytes;
  return std::make_shared<const acl::UserTable>(std::move(*table));
}

void UserFile::save(Users::Table table) {
  if (!thread_.joinable()) {
    thread_ = std::jthread([this](const std::stop_token& stop) {
      pthread_setname_np(pthread_self(), "cairn-users");
      run_writer_thread(stop);
    });
  }
  const std::scoped_lock lock(mutex_);
  next_ = std::move(table);
  changed_.notify_one();
}

// A table that could not be written is tried again every few seconds.
void UserFile::run_writer_thread(const std::stop_token& stop) {
  Users::Table unwritten;
  for (bool last = false; !last;) {
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, stop, std::chrono::seconds(5), [this] { return next_ != nullptr; });
    last = stop.stop_requested();
    const bool is_new = next_ != nullptr;
    if (is_new) unwritten = std::exchange(next_, nullptr);
    lock.unlock();
    if (unwritten == nullptr) continue;
    const Result<void> done = write_files(*unwritten);
    if (done) unwritten.reset();
    if (!done && is_new)
      log_line(LogLevel::kWarn, fmt::format("{} could not be written: {}", path_, done.error().message));
  }
}

Result<void> UserFile::write_files(const acl::UserTable& table) {
  const auto fs = storage::make_real_file_system();
  if (table.version() == 0) {
    written_.clear();
    const int fd = ::open(no_users_path_.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) return Error{ErrorCode::kIoError, std::generic_category().message(errno)};
    ::close(fd);
    ::unlink(path_.c_str());
    return fs->sync_dir(dir_);
  }
  // This comes first, so that the users count as unknown if they cannot be written.
  if (::unlink(no_users_path_.c_str()) == 0) CAIRN_TRY_VOID(fs->sync_dir(dir_));
  std::string bytes = encode_user_file(table.encode());
  if (bytes == written_) return {};
  CAIRN_TRY_VOID(write_private_file(dir_, "USERS", bytes));  // It has hashes of passwords.
  written_ = std::move(bytes);
  return {};
}

}  // namespace cairn::server
