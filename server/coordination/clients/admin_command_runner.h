// Sessions without a socket, for the commands that an operator sends to the admin API (docs/operating/monitoring.md).
// Each lives for one request. It is a client like any other: it needs the password, is counted, and can be paused.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/types.h"

namespace cairn::server {

class CommandRouter;
class Loop;
struct CommandStats;

struct AdminCommandRequest {
  static constexpr size_t kCommandsMax = 100;
  static constexpr size_t kReplyBytesKept = 256U << 10;  // This limits all replies together.
  static constexpr Duration kBlockingMax = 5 * kSecond;  // This limits the sum of all blocking timeouts.
  static constexpr Duration kTimeMax = 8 * kSecond;

  std::vector<std::string> lines;  // Each line is one command, quoted as for redis-cli.
  std::string password;            // The password of clients, or empty.
  uint32_t database = 0;           // The session selects this database first.
  CommandStats* stats = nullptr;
  std::string user = {};  // The user who has logged in at the admin API and needs no password, or empty.
};

struct AdminCommandReply {
  // kUnanswered: the command was sent, and may or may not take effect.
  enum class State : uint8_t { kAnswered, kUnanswered, kNotRun };
  State state = State::kNotRun;
  std::string bytes;  // The reply in RESP. It is cut short if the replies are long.
};

// Runs the commands of a request one after another, in a LocalSession of its own. A request ends after kTimeMax at the
// latest, and its session ends with it. Thread safety: on the range loop.
class AdminCommandRunner {
 public:
  static constexpr size_t kSessionsMax = 8;
  // The callback gets one reply for each line, or an error if no command has run. kInvalidArgument: a line is
  // malformed, or cannot work without a connection. kUnsupported: the password is missing or wrong. kUnavailable: any
  // other cause.
  using Done = std::function<void(Result<std::vector<AdminCommandReply>>)>;
  AdminCommandRunner(const Loop& loop, CommandRouter& router);
  AdminCommandRunner(const AdminCommandRunner&) = delete;
  AdminCommandRunner& operator=(const AdminCommandRunner&) = delete;
  ~AdminCommandRunner();

  // `done` runs once, maybe inside this call
  void run_commands_in_new_session(const AdminCommandRequest& request, Done done);

  // Sends commands as one pipeline, with all rights: the caller has judged them by its user's rules. `done`
  // runs once, with about the first `reply_bytes_max` bytes of the replies in RESP2. The limits of time and of sessions
  // hold as for run_commands_in_new_session().
  using PipelineDone = std::function<void(Result<std::string>)>;
  void run_authorized_pipeline(uint32_t database, const std::vector<std::vector<std::string>>& commands,
                               size_t reply_bytes_max, PipelineDone done);

 private:
  struct Run;
  struct Read;
  void finish_read_pipeline(uint64_t id, Result<std::string> replies);
  void run_next_command(uint64_t id);
  void finish_run(uint64_t id);

  const Loop& loop_;
  CommandRouter& router_;
  std::map<uint64_t, std::unique_ptr<Run>> runs_;  // The key is the id of the run's session.
  std::map<uint64_t, std::unique_ptr<Read>> reads_;
};

}  // namespace cairn::server
