// Sessions without a socket, for the commands that an operator sends to the admin API (docs/operating/console.md). Each
// lives for one request. It is a client like any other: it needs the password, is counted, and can be paused.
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
  static constexpr size_t kReplyBytesKept = 256U << 10;  // of all replies together
  static constexpr Duration kBlockingMax = 5 * kSecond;  // the timeouts of all commands together
  static constexpr Duration kTimeMax = 8 * kSecond;

  std::vector<std::string> lines;  // one command each, quoted as for redis-cli
  std::string password;            // empty: none
  uint32_t database = 0;           // for SELECT
  CommandStats* stats = nullptr;
  std::string user = {};  // who has logged in at the admin API, and needs no password; empty: nobody
};

struct AdminCommandReply {
  enum class State : uint8_t { kAnswered, kUnanswered, kNotRun };  // kUnanswered: it may take effect, or not
  State state = State::kNotRun;
  std::string bytes;  // RESP; only their beginning if the replies are long
};

// Thread safety: on the range loop.
class AdminCommandRunner {
 public:
  static constexpr size_t kSessionsMax = 8;
  // A reply for each line. With an error no command has run. kInvalidArgument: a line is malformed, or cannot work in
  // such a session. kUnsupported: the password is missing or wrong. kUnavailable: any other.
  using Done = std::function<void(Result<std::vector<AdminCommandReply>>)>;
  AdminCommandRunner(const Loop& loop, CommandRouter& router);
  AdminCommandRunner(const AdminCommandRunner&) = delete;
  AdminCommandRunner& operator=(const AdminCommandRunner&) = delete;
  ~AdminCommandRunner();

  void run(const AdminCommandRequest& request, Done done);  // `done` runs once, maybe inside this call

 private:
  struct Loan;
  void go_on(uint64_t id);
  void finish(uint64_t id);

  const Loop& loop_;
  CommandRouter& router_;
  std::map<uint64_t, std::unique_ptr<Loan>> loans_;  // by the id of their session
};

}  // namespace cairn::server
