#include "server/backup/group_access.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>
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

// Without the bit setgid, a new folder first belongs to this process's own group, and other nodes would be refused in
// it for a moment. So it gets its name only after its group. False: the folder was not made here, for example because
// another node was faster, or because the file system, like NFS, cannot rename without replacing.
bool create_aside_and_rename(const std::filesystem::path& path, gid_t group) {
  struct stat parent {};
  if (::stat(path.parent_path().c_str(), &parent) != 0 || (parent.st_mode & S_ISGID) != 0 || ::getegid() == group ||
      ::access(path.c_str(), F_OK) == 0)
    return false;
  const std::string aside = path.parent_path() / fmt::format(".new-{}-{}", ::geteuid(), ::gettid());
  if (mkdir_without_umask(aside.c_str()) != 0) return false;
  if (give_to_group(aside, group) &&
      ::renameat2(AT_FDCWD, aside.c_str(), AT_FDCWD, path.c_str(), RENAME_NOREPLACE) == 0)
    return true;
  (void)::rmdir(aside.c_str());
  return false;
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
  if (create_aside_and_rename(path, group)) return {};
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
