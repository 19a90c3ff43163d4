// DATA/USERS: the users as last known, for the time before the node has read group 0 (docs/internals/formats/users.md).
#pragma once

#include <condition_variable>
#include <mutex>
#include <string>
#include <thread>

#include "server/session/users/users.h"

namespace cairn::server {

// Thread safety: one thread at a time. Another one writes.
class UserFile {
 public:
  explicit UserFile(const std::string& data_dir) : dir_(data_dir), path_(data_dir + "/USERS") {}

  // Null: there is no file. For a damaged one it logs the cause, and gives a table that lets nobody in.
  Users::Table load();
  void save(Users::Table table);

 private:
  void work(const std::stop_token& stop);
  Result<void> write(const acl::UserTable& table);

  const std::string dir_, path_;
  std::string written_;  // as the file has it
  bool exists_ = false;
  std::mutex mutex_;
  std::condition_variable_any changed_;
  Users::Table next_;    // guarded by mutex_
  std::jthread thread_;  // It is the last member, and writes what is left before the others end.
};

}  // namespace cairn::server
