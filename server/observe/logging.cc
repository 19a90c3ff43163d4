#include "server/observe/logging.h"

#include <fcntl.h>
#include <poll.h>
#include <spdlog/sinks/base_sink.h>
#include <spdlog/sinks/basic_file_sink.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <filesystem>
#include <mutex>

#include "config/text.h"

namespace cairn::server {
namespace {
spdlog::level::level_enum to_spdlog(LogLevel level) {
  switch (level) {
    case LogLevel::kDebug: return spdlog::level::debug;
    case LogLevel::kInfo: return spdlog::level::info;
    case LogLevel::kWarn: return spdlog::level::warn;
    case LogLevel::kError: return spdlog::level::err;
  }
  return spdlog::level::info;
}
constexpr std::pair<LogLevel, std::string_view> kNames[] = {
    {LogLevel::kDebug, "debug"}, {LogLevel::kInfo, "info"}, {LogLevel::kWarn, "warn"}, {LogLevel::kError, "error"}};

// A file that spdlog creates is readable by everybody, and the log names keys and users. spdlog reports any failure.
void create_log_file(const std::filesystem::path& path) {
  std::error_code ignored;
  std::filesystem::create_directories(path.parent_path(), ignored);
  if (const int fd = ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0640); fd >= 0) ::close(fd);
}

// Standard error may be a pipe or a socket whose reader has stopped. Then lines are dropped, so that no loop waits, and
// the next line that fits says how many. The descriptor is shared with other processes, so it stays blocking.
class StandardErrorSink final : public spdlog::sinks::base_sink<std::mutex> {
 protected:
  void sink_it_(const spdlog::details::log_msg& line) override {
    if (lost_ > 0) {
      const std::string text = fmt::format("{} log lines were lost, because standard error did not take them", lost_);
      if (write_line({line.logger_name, spdlog::level::warn, text})) lost_ = 0;
    }
    if (lost_ > 0 || !write_line(line)) ++lost_;
  }
  void flush_() override {}

 private:
  static constexpr int kPatienceMs = 50;  // A reader that is only slow gets this time to make room.

  bool write_line(const spdlog::details::log_msg& line) {
    spdlog::memory_buf_t text;
    if (within_line_) text.push_back('\n');
    formatter_->format(line, text);
    for (std::string_view rest(text.data(), text.size()); !rest.empty();) {
      // A pipe that reports room takes PIPE_BUF bytes without waiting.
      pollfd state{.fd = STDERR_FILENO, .events = POLLOUT, .revents = 0};
      const int ready = ::poll(&state, 1, lost_ > 0 ? 0 : kPatienceMs);
      if (ready == 0) return false;
      const ssize_t taken =
          ready < 0 ? -1 : ::write(STDERR_FILENO, rest.data(), std::min<size_t>(rest.size(), PIPE_BUF));
      if (taken < 0 && errno == EINTR) continue;
      if (taken <= 0) return false;
      within_line_ = rest[static_cast<size_t>(taken) - 1] != '\n';
      rest.remove_prefix(static_cast<size_t>(taken));
    }
    return true;
  }

  uint64_t lost_ = 0;         // So many lines were dropped since the last one that was written.
  bool within_line_ = false;  // The end of a long line was dropped.
};
}  // namespace

std::optional<LogLevel> log_level_named(std::string_view name) {
  for (const auto& [level, known] : kNames) {
    if (known == name) return level;
  }
  return std::nullopt;
}

std::string_view name_of(LogLevel level) {
  for (const auto& [known, name] : kNames) {
    if (known == level) return name;
  }
  return "info";
}

Result<void> start_logging(const std::string& file, const std::string& level) {
  if (!file.empty()) create_log_file(file);
  try {  // spdlog throws when the file cannot be opened
    auto logger = file.empty() ? spdlog::synchronous_factory::create<StandardErrorSink>("cairn")
                               : spdlog::basic_logger_mt("cairn", file);
    logger->set_pattern("%Y-%m-%dT%H:%M:%S.%eZ %l %v", spdlog::pattern_time_type::utc);
    logger->set_level(to_spdlog(log_level_named(level).value_or(LogLevel::kInfo)));
    logger->flush_on(spdlog::level::info);
    spdlog::set_default_logger(logger);
    return {};
  } catch (const spdlog::spdlog_ex& error) {
    return Error{ErrorCode::kIoError, error.what()};
  }
}

// What others have chosen (keys, addresses, names) may be in it, and must not look like lines of its own.
void log_line(LogLevel level, std::string_view text) {
  if (spdlog::should_log(to_spdlog(level))) spdlog::log(to_spdlog(level), "{}", config::visible(text));
}

LogLevel log_level() {
  const auto level = spdlog::default_logger()->level();
  for (const auto& [known, name] : kNames) {
    if (to_spdlog(known) == level) return known;
  }
  return LogLevel::kInfo;
}
void set_log_level(LogLevel level) { spdlog::default_logger()->set_level(to_spdlog(level)); }
void flush_log() { spdlog::default_logger()->flush(); }

}  // namespace cairn::server
