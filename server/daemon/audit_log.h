// `audit.file`: one JSON line for each login, denial and change (docs/operating/access.md).
#pragma once

#include <atomic>
#include <condition_variable>
#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "base/clock.h"
#include "server/session/users/users.h"

namespace cairn::server {

// Nobody waits for the disk: a thread writes, and what finds no room is counted. Thread safety: any thread.
class AuditLog {
 public:
  static constexpr size_t kWaitingMax = 8192, kRepeatedMax = 1024, kTextBytesMax = 1024;
  static constexpr Duration kTogether = 60 * kSecond;

  explicit AuditLog(const Clock& clock) : clock_(clock) {}

  Result<void> start(const std::string& path);
  void set_node(NodeId node) { node_ = node.value; }
  // Of equal failures, or events that come `often`, the first is written at once, and the others of its minute as one.
  void note(const AuditEvent& event, bool often = false);
  void reopen();
  const Counter& lost() const { return lost_; }

 private:
  struct Line {
    uint64_t wall_ms = 0, count = 1;
    std::string action, user, address, object, result;
  };
  struct Repeated {
    Instant since = 0;
    Line line;  // its count is that of the unwritten ones
  };
  void work(const std::stop_token& stop);
  void take_repeated(std::vector<Line>& lines, bool all);
  void open_anew();
  void write(const Line& line);

  const Clock& clock_;
  std::string path_;
  std::atomic<uint64_t> node_ = 0;
  Counter lost_;

  std::mutex mutex_;  // guards the next four
  std::vector<Line> waiting_;
  std::map<std::string, Repeated> repeated_;
  bool reopens_ = false;
  std::condition_variable_any changed_;

  int fd_ = -1;  // These four belong to the thread.
  uint64_t lost_told_ = 0;
  bool failing_ = false, torn_ = false;
  std::jthread thread_;  // It is the last member, and writes what is left before the others end.
};

}  // namespace cairn::server
