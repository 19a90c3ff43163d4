#include "server/cli/export_command.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <csignal>
#include <cstring>

#include "base/units.h"
#include "server/call/outcome.h"
#include "server/cli/client_pipeline.h"
#include "server/cli/operator/operator_call.h"
#include "server/cli/parts/progress_bar.h"
#include "server/cli/parts/terminal_text.h"
#include "server/cli/transfer_commands.h"
#include "server/coordination/cut/export_gaps.h"
#include "server/daemon/daemon.h"
#include "server/runtime/event_loop.h"

namespace cairn::server {
namespace {

// An output file that gets its final name only when it is complete and synced. Only one may exist at a time, because
// the signal handler that removes it knows one path.
class NewFile {
 public:
  explicit NewFile(std::string path) : path_(std::move(path)) {}
  NewFile(const NewFile&) = delete;
  NewFile& operator=(const NewFile&) = delete;
  ~NewFile() {
    if (fd_ < 0) return;
    ::close(fd_);
    ::unlink(partial_file_path().c_str());
  }

  Result<void> open() {
    struct stat found = {};
    if (path_.empty() || (::lstat(path_.c_str(), &found) == 0 && !S_ISREG(found.st_mode)))
      return Error{ErrorCode::kInvalidArgument, fmt::format("'{}' is no plain file, so it is not replaced", path_)};
    partial_file_path() = path_ + ".part-XXXXXX";
    fd_ = ::mkostemp(partial_file_path().data(), O_CLOEXEC);
    if (fd_ < 0) return failure();
    std::signal(SIGXFSZ, SIG_IGN);
    for (const int number : {SIGINT, SIGTERM, SIGHUP, SIGPIPE}) {
      if (std::signal(number, remove_file_and_reraise) == SIG_IGN) std::signal(number, SIG_IGN);
    }
    return {};
  }

  Result<void> write(std::string_view bytes) {
    bytes_ += bytes.size();
    while (!bytes.empty()) {
      const ssize_t written = ::write(fd_, bytes.data(), bytes.size());
      if (written < 0) return failure();
      bytes.remove_prefix(static_cast<size_t>(written));
    }
    // Start writeback now, so that the final sync is short.
    ::sync_file_range(fd_, 0, 0, SYNC_FILE_RANGE_WRITE);
    return {};
  }

  // Makes finish() choose another name if the file exists. Returns the name.
  const std::string& spare_existing_file() {
    if (::access(path_.c_str(), F_OK) == 0) path_ += ".incomplete";
    return path_;
  }

  Result<void> finish() {
    if (::fsync(fd_) != 0 || ::rename(partial_file_path().c_str(), path_.c_str()) != 0) return failure();
    ::close(std::exchange(fd_, -1));
    const int folder = ::open((path_.substr(0, path_.rfind('/') + 1) + ".").c_str(), O_RDONLY | O_CLOEXEC);
    if (folder < 0) return {};  // The directory may be writable but not readable, and cannot be synced then.
    Result<void> synced = ::fsync(folder) == 0 ? Result<void>() : failure();
    ::close(folder);
    return synced;
  }

  uint64_t bytes() const { return bytes_; }

 private:
  static std::string& partial_file_path() {
    static std::string name;
    return name;
  }
  static void remove_file_and_reraise(int caught) {
    ::unlink(partial_file_path().c_str());
    std::signal(caught, SIG_DFL);
    std::raise(caught);
  }
  Error failure() const { return {ErrorCode::kIoError, fmt::format("{}: {}", path_, std::strerror(errno))}; }

  std::string path_;
  int fd_ = -1;
  uint64_t bytes_ = 0;
};

struct ExportedKeys {
  uint64_t written = 0, unreadable = 0;
  bool lacks_ranges = false;
};

// The frames are in docs/internals/formats/cuts.md.
Result<ExportedKeys> download_rdb_via_sync(ClientPipeline& cluster, NewFile& file) {
  ProgressBar bar("exporting");
  ExportedKeys keys;
  CAIRN_TRY_VOID(cluster.send_and_stream_replies(
      transfer::Request().add_command({"SYNC"}), [&](std::string_view frame) -> Result<bool> {
        const ReplyHead head = take_head(frame);
        if (head.type == '-')
          return Error{ErrorCode::kUnavailable, std::string(head.text.substr(head.text.starts_with("ERR ") ? 4 : 0))};
        if (head.type == ':') bar.show(static_cast<double>(head.number) / 1000);
        if (head.type == '$') CAIRN_TRY_VOID(file.write(head.text));
        if (head.type != '+') return true;
        const std::string text(head.text.substr(head.text.find(' ') + 1));
        if (head.text.starts_with("done ")) {
          keys.written = std::strtoull(text.c_str(), nullptr, 10);
          return false;
        }
        ProgressBar::erase();
        const ExportGap gap = parse_export_gap(head.text);
        if (gap == ExportGap::kUnreadableKey) ++keys.unreadable;
        if (gap == ExportGap::kUnavailableRanges) keys.lacks_ranges = true;
        fmt::print(stderr, "warning: {}\n", terminal_text(text));
        return true;
      }));
  return keys;
}

Result<void> export_cluster_to_rdb_file(const CliInput& input) {
  CAIRN_TRY(ClientAccess access, client_access_from_options(input, "--from"));
  std::string path = input.text("file");
  NewFile file(path);
  CAIRN_TRY_VOID(file.open());
  const RealClock clock;
  ClientPipeline cluster(std::move(access), clock);
  CAIRN_TRY_VOID(cluster.connect_to_any_address());
  CAIRN_TRY(const std::string chosen,
            cluster.send_and_await_reply(0, {"REPLCONF", "rdb-only", "1", "cairn-for", input.text("--for"),
                                             "cairn-lossy", input.has("--lossy") ? "1" : "0"}));
  if (chosen.starts_with('-')) return error_in(chosen);
  CAIRN_TRY(const ExportedKeys keys, download_rdb_via_sync(cluster, file));
  if (keys.lacks_ranges) path = file.spare_existing_file();
  CAIRN_TRY_VOID(file.finish());
  fmt::print("exported {} to {} ({})\n", count_text(keys.written, "key"), terminal_text(path), size_text(file.bytes()));
  if (keys.lacks_ranges) return Error{ErrorCode::kCorruption, "the file lacks the keys of unavailable ranges"};
  if (keys.unreadable == 0) return {};
  return Error{ErrorCode::kCorruption, "the file lacks " + count_text(keys.unreadable, "unreadable key")};
}

}  // namespace

void add_export_command(CliTable& table) {
  std::vector<CliArgument> arguments{
      {"file", "FILE", "the RDB file; it is replaced only by a complete one", true},
      {"--from", "HOST:PORT,...", "client port of any node; the first one that answers is taken", true},
      {"--for",
       "SERVER",
       "who is going to load it",
       true,
       false,
       {"redis-7.0", "redis-7.2", "redis-7.4", "redis-8.0", "redis-8.8", "redis-8", "valkey-8", "valkey-9.0",
        "valkey-9.1", "valkey-9", "valkey-9.0-json", "valkey-9.1-json", "valkey-9-json", "cairn"}},
      {"--lossy", "", "leave out what the file cannot have, and name it"}};
  add_client_access_arguments(arguments);
  table.push_back({"export", "write a consistent snapshot of a running cluster to an RDB file", std::move(arguments),
                   false, [](const CliInput& input) -> int {
                     const Result<void> done = export_cluster_to_rdb_file(input);
                     return done ? kExitClean : print_error_and_get_exit_code(done.error());
                   }});
}

}  // namespace cairn::server
