// `audit.file`: one JSON line for each login, denial and change (docs/operating/security.md).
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

// Writes the audit log on a thread of its own, so that no caller waits for the disk. Events that do not fit into the
// queue are dropped and counted. Thread safety: any thread.
class AuditLog {
 public:
  static constexpr size_t kWaitingMax = 8192, kRepeatedMax = 1024, kTextBytesMax = 1024;
  static constexpr Duration kTogether = 60 * kSecond;

  explicit AuditLog(const Clock& clock) : clock_(clock) {}

  Result<void> start(const std::string& path);
  void set_node(NodeId node) { node_ = node.value; }
  // Logs an event. Of equal failures, or of equal events with `coalesce_repeats`, the first is written at once, and the
  // repeats within a minute as one line.
  void note(const AuditEvent& event, bool coalesce_repeats = false);
  void reopen();
  const Counter& lost() const { return lost_; }

 private:
  struct Line {
    uint64_t wall_ms = 0, count = 1;
    std::string action, user, address, object, result;
  };
  struct Repeated {
    Instant since = 0;
    Line line;  // Its count is the number of repeats that are not written yet.
  };
  void run_writer_thread(const std::stop_token& stop);
  void collect_repeat_summaries(std::vector<Line>& lines, bool all);
  void reopen_file();
  void write_json_line(const Line& line);

  const Clock& clock_;
  std::string path_;
  std::atomic<uint64_t> node_ = 0;
  Counter lost_;

  std::mutex mutex_;  // Guards the next four members.
  std::vector<Line> waiting_;
  std::map<std::string, Repeated> repeated_;
  bool reopens_ = false;
  std::condition_variable_any changed_;

  int fd_ = -1;  // Only the writer thread uses these four members.
  uint64_t lost_told_ = 0;
  bool failing_ = false, torn_ = false;
  std::jthread thread_;  // Declared last, so that it writes the remaining lines before the other members are destroyed.
};

}  // namespace cairn::server
