#include "server/cli/log_files_check.h"

#include <fmt/format.h>
#include <grp.h>
#include <pwd.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <system_error>

#include "config/text.h"

namespace cairn::server {
namespace {

constexpr const char* kServiceAccount = "cairn";
constexpr std::string_view kServiceLogFolder = "/var/log/cairn";

// The account of the packaged service, if systemd runs here and the file is one of that service. Otherwise null.
const passwd* service_account_for(const std::string& config_file) {
  std::error_code error;
  const std::filesystem::path folder = std::filesystem::absolute(config_file, error).lexically_normal().parent_path();
  const bool is_of_service = folder == "/etc/cairn" && std::filesystem::exists("/run/systemd/system", error);
  return is_of_service ? ::getpwnam(kServiceAccount) : nullptr;
}

// Returns the errno with which this process would fail to open or create the file, or 0. It creates nothing.
int log_file_write_errno(const LogFile& file) {
  std::error_code error;
  if (std::filesystem::is_directory(file.path, error)) return EISDIR;
  if (::access(file.path.c_str(), W_OK) == 0) return 0;
  for (std::filesystem::path folder = file.path; errno == ENOENT && folder.has_relative_path();) {
    folder = folder.parent_path();
    if (::access(folder.c_str(), W_OK | X_OK) == 0) return 0;
    if (!file.creates_folders) break;
  }
  return errno;
}

// Root may write anywhere, so a child process takes the account and looks. Other users cannot find out, and get 0.
int log_file_write_errno_as(const passwd& account, const LogFile& file) {
  if (::geteuid() != 0) return ::geteuid() == account.pw_uid ? log_file_write_errno(file) : 0;
  const pid_t child = ::fork();
  if (child == 0) {
    const bool switched = ::initgroups(account.pw_name, account.pw_gid) == 0 && ::setgid(account.pw_gid) == 0 &&
                          ::setuid(account.pw_uid) == 0;
    ::_exit(switched ? log_file_write_errno(file) : 0);
  }
  int status = 0;
  return child > 0 && ::waitpid(child, &status, 0) == child && WIFEXITED(status) ? WEXITSTATUS(status) : 0;
}

// systemd creates these folders at the first start, so they may be missing now.
bool is_in_folder_made_by_systemd(const LogFile& file) {
  const std::filesystem::path folder = file.path.parent_path();
  std::error_code error;
  return !std::filesystem::exists(folder, error) && (folder == kServiceLogFolder || folder == "/var/lib/cairn" ||
                                                     folder.parent_path() == "/var/lib/cairn-instances");
}

bool is_writable_in_systemd_sandbox(const LogFile& file) {
  constexpr std::string_view kFolders[] = {"/var/log/", "/var/lib/cairn/", "/var/lib/cairn-instances/", "/dev/"};
  return std::ranges::any_of(kFolders, [&](std::string_view folder) { return file.path.native().starts_with(folder); });
}

}  // namespace

Result<std::vector<std::string>> check_log_files(const std::vector<LogFile>& files, const std::string& config_file) {
  const passwd* account = service_account_for(config_file);
  std::vector<std::string> warnings;
  for (const LogFile& file : files) {
    if (file.path.empty() || (account != nullptr && is_in_folder_made_by_systemd(file))) continue;
    const std::string subject =
        fmt::format("{}: `{}` is {}", file.origin, file.key, config::visible(file.path.native()));
    const int failure = account != nullptr ? log_file_write_errno_as(*account, file) : log_file_write_errno(file);
    const std::string reason = std::generic_category().message(failure);
    if (account == nullptr) {
      if (failure != 0) warnings.push_back(fmt::format("{}, which this user cannot write: {}", subject, reason));
    } else if (failure != 0) {
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("{}, which the service's user {} cannot write: {}. Choose a file in {}", subject,
                               kServiceAccount, reason, kServiceLogFolder)};
    } else if (!is_writable_in_systemd_sandbox(file)) {
      warnings.push_back(
          fmt::format("{}. The service starts only if its unit lists that folder in ReadWritePaths; {} "
                      "needs no such line",
                      subject, kServiceLogFolder));
    }
  }
  return warnings;
}

}  // namespace cairn::server
