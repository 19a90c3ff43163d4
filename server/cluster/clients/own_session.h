// The node as a client of its own cluster: a session without a socket and without a user.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/executor.h"
#include "base/result.h"
#include "server/commands/consistency.h"

namespace cairn::server {

class CommandRouter;
class Session;

// Its limit on a command is that between nodes, whatever limits the clients have. It must be owned by a shared_ptr, and
// end before its router. Thread safety: on the range loop.
class OwnSession : public std::enable_shared_from_this<OwnSession> {
 public:
  static constexpr size_t kCommandBytesMax = size_t{80} << 20;
  struct Batch {
    std::string commands;  // in RESP
    uint64_t import = 0;   // see ClientState::import
    Consistency writes = Consistency::kDefault;
  };
  using Done = std::function<void(Result<std::string> replies)>;

  OwnSession(CommandRouter& router, Executor& loop);
  OwnSession(const OwnSession&) = delete;
  OwnSession& operator=(const OwnSession&) = delete;
  ~OwnSession();

  void run(const Batch& batch, Done done);  // Requires: the batch before has ended.

 private:
  void collect_replies();

  CommandRouter& router_;
  Executor& loop_;
  std::unique_ptr<Session> session_;  // null until the first batch, so the constructor may run on any thread
  std::string replies_;
  Done done_;
};

}  // namespace cairn::server
