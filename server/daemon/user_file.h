// The file DATA/USERS caches the last known users, for the time after a start before the node has read the cluster's
// metadata. The empty file DATA/NO_USERS records that there were none (docs/internals/formats/users.md).
#pragma once

#include <condition_variable>
#include <mutex>
#include <string>
#include <thread>

#include "server/session/users/users.h"

namespace cairn::server {

// The users that the node with this data directory has last saved. If the file is damaged, they let nobody in.
Users::Table saved_users_of(const std::string& data_dir);

// Loads and saves the node's cached copy of the users. Thread safety: one caller at a time. A thread of its own writes
// the file.
class UserFile {
 public:
  explicit UserFile(const std::string& data_dir)
      : dir_(data_dir), path_(data_dir + "/USERS"), no_users_path_(data_dir + "/NO_USERS") {}

  // Null: there is neither file, so the users are unknown. For a corrupt file it logs the cause, and gives a table that
  // lets nobody in.
  Users::Table load();
  void save(Users::Table table);

 private:
  void run_writer_thread(const std::stop_token& stop);
  Result<void> write_files(const acl::UserTable& table);

  const std::string dir_, path_, no_users_path_;
  std::string written_;  // The encoded users that the file has now.
  std::mutex mutex_;
  std::condition_variable_any changed_;
  Users::Table next_;    // guarded by mutex_
  std::jthread thread_;  // Declared last, so that it finishes writing before the other members are destroyed.
};

}  // namespace cairn::server
