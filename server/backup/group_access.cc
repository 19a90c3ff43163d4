#include "server/backup/group_access.h"

#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <system_error>

namespace cairn::server::backup {
namespace {

constexpr mode_t kSharedFolderMode = 0770, kSharedFileMode = 0640;

// A new file has the group already if its folder has the bit setgid. The systemd unit forbids chown(2).
bool give_to_group(const std::string& path, gid_t group) {
  struct stat status {};
  return ::lstat(path.c_str(), &status) == 0 &&
         (status.st_gid == group || ::lchown(path.c_str(), static_cast<uid_t>(-1), group) == 0);
}

// Returns 0 or an errno. A chmod(2) afterwards would leave a moment in which other nodes are refused, and it would have
// to keep the inherited bit setgid, which the systemd unit forbids. All threads share one umask, so a child process
// does the work.
int mkdir_without_umask(const char* path) {
  const pid_t child = ::vfork();
  if (child == 0) {
    ::umask(0);
    ::_exit(::mkdir(path, kSharedFolderMode) == 0 ? 0 : errno);
  }
  if (child < 0) return errno;
  int status = 0;
  while (::waitpid(child, &status, 0) < 0) {
    if (errno != EINTR) return errno;
  }
  return WIFEXITED(status) ? WEXITSTATUS(status) : EINTR;
}

}  // namespace

std::optional<gid_t> group_that_may_write(const std::string& directory) {
  struct stat status {};
  if (::stat(directory.c_str(), &status) != 0 || (status.st_mode & S_IWGRP) == 0) return std::nullopt;
  // A directory for everybody, like /tmp, says nothing about its group.
  if ((status.st_mode & S_IWOTH) != 0 && (status.st_mode & S_ISGID) == 0) return std::nullopt;
  return status.st_gid;
}

Result<void> create_folder_for_group(const std::string& path, gid_t group) {
  const int code = mkdir_without_umask(path.c_str());
  if (code == 0) (void)give_to_group(path, group);
  // A process that ignores SIGCHLD never learns how its child has ended.
  if (code == 0 || ::access(path.c_str(), F_OK) == 0) return {};
  return Error{code == ENOSPC || code == EDQUOT ? ErrorCode::kNoSpace : ErrorCode::kIoError,
               "mkdir of " + path + ": " + std::generic_category().message(code)};
}

void let_group_read(const std::string& path, gid_t group) {
  if (give_to_group(path, group)) (void)::chmod(path.c_str(), kSharedFileMode);
}

}  // namespace cairn::server::backup
