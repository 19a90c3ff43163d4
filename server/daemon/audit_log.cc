#include "server/daemon/audit_log.h"

#include <fcntl.h>
#include <fmt/chrono.h>
#include <pthread.h>
#include <unistd.h>

#include <csignal>
#include <system_error>

#include "server/admin/data_routes.h"
#include "server/observe/logging.h"

namespace cairn::server {
namespace {

// The file is non-blocking, because it may be a pipe that nobody reads.
Result<int> open_audit_file(const std::string& path) {
  const int fd = ::open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NONBLOCK, 0600);
  if (fd >= 0) return fd;
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("audit.file {} cannot be opened: {}", path, std::generic_category().message(errno))};
}

// Strips the port, so that events from different connections of one client compare equal. Addresses from the admin API
// have no port.
std::string_view without_port(std::string_view address) {
  const size_t colon = address.rfind(':');
  const bool has_port = colon != std::string_view::npos && (address.find(':') == colon || address.starts_with('['));
  return has_port ? address.substr(0, colon) : address;
}

}  // namespace

Result<void> AuditLog::start(const std::string& path) {
  path_ = path;
  CAIRN_TRY(fd_, open_audit_file(path));
  thread_ = std::jthread([this](const std::stop_token& stop) {
    pthread_setname_np(pthread_self(), "cairn-audit");
    sigset_t signals;  // Block SIGPIPE, because the reader of a pipe may exit.
    sigemptyset(&signals);
    sigaddset(&signals, SIGPIPE);
    pthread_sigmask(SIG_BLOCK, &signals, nullptr);
    run_writer_thread(stop);
    ::close(fd_);
  });
  return {};
}

void AuditLog::note(const AuditEvent& event, bool coalesce_repeats) {
  const auto cut = [](std::string_view text) { return std::string(text.substr(0, kTextBytesMax)); };
  Line line{clock_.wall_ms(), 1, cut(event.action), cut(event.user), cut(event.address), cut(event.object),
            cut(event.result)};
  const bool failed = event.result != "ok" && event.result != "begun" && event.result != "in EXEC";
  const std::scoped_lock lock(mutex_);
  if (coalesce_repeats || failed) {
    const std::string kind = fmt::format("{} {} {} {} {} {}", line.action, line.result, without_port(line.address),
                                         line.user.size(), line.user, line.object);
    if (const auto known = repeated_.find(kind); known != repeated_.end()) {
      line.count += known->second.line.count;
      known->second.line = std::move(line);
      return;
    }
    if (repeated_.size() < kRepeatedMax) repeated_[kind] = {clock_.now(), {0, 0, {}, {}, {}, {}, {}}};
  }
  if (waiting_.size() >= kWaitingMax) return lost_.add();
  waiting_.push_back(std::move(line));
  changed_.notify_one();
}

void AuditLog::reopen() {
  const std::scoped_lock lock(mutex_);
  reopens_ = true;
  changed_.notify_one();
}

void AuditLog::collect_repeat_summaries(std::vector<Line>& lines, bool all) {
  const Instant now = clock_.now();
  std::erase_if(repeated_, [&](const auto& one) {
    if (!all && now < one.second.since + kTogether) return false;
    if (one.second.line.count != 0) lines.push_back(one.second.line);
    return true;
  });
}

void AuditLog::run_writer_thread(const std::stop_token& stop) {
  for (bool last = false; !last;) {
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, stop, std::chrono::seconds(1), [this] { return reopens_ || !waiting_.empty(); });
    last = stop.stop_requested();
    const bool reopens = std::exchange(reopens_, false);
    std::vector<Line> lines = std::exchange(waiting_, {});
    collect_repeat_summaries(lines, last || reopens);
    lock.unlock();
    if (reopens) reopen_file();
    for (const Line& line : lines) write_json_line(line);
    if (lost_.get() != lost_told_ && (lines.empty() || !failing_))
      write_json_line({clock_.wall_ms(), 0, "audit", {}, {}, {}, "lost"});
  }
}

void AuditLog::reopen_file() {
  const Result<int> fd = open_audit_file(path_);
  if (!fd) return log_line(LogLevel::kError, fd.error().message + "; logging continues in the old file");
  ::close(std::exchange(fd_, *fd));
  failing_ = false;
}

void AuditLog::write_json_line(const Line& line) {
  const auto second = static_cast<std::time_t>(line.wall_ms / 1000);
  nlohmann::json object = {{"time", fmt::format("{:%FT%T}.{:03}Z", fmt::gmtime(second), line.wall_ms % 1000)},
                           {"node", node_.load()},
                           {"action", line.action},
                           {"address", line.address},
                           {"result", line.result},
                           {"count", line.count}};
  set_json_text_or_escaped(object, "user", line.user);
  set_json_text_or_escaped(object, "object", line.object);
  const uint64_t lost = lost_.get();
  if (lost != lost_told_) object["lost"] = lost - lost_told_;
  const std::string text =
      (torn_ ? "\n" : "") + object.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + "\n";
  const ssize_t written = ::write(fd_, text.data(), text.size());
  const bool whole = written == std::ssize(text);
  if (written > 0) torn_ = !whole;
  if (whole) lost_told_ = lost;
  if (!whole && line.count != 0) lost_.add();
  if (std::exchange(failing_, !whole) || whole) return;
  log_line(LogLevel::kError, fmt::format("audit.file {} loses lines: {}", path_,
                                         std::generic_category().message(written < 0 ? errno : ENOSPC)));
}

}  // namespace cairn::server
