// A session without a socket, through which a node is a client of its own cluster.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/lifetime.h"
#include "base/result.h"
#include "server/commands/consistency.h"

namespace cairn::server {

class CommandRouter;
class Session;
struct SessionOptions;

// Does for one Session what ClientServer does for those with sockets: it feeds in commands, takes the output, and
// gives the session another turn when it yields. The admin API and restores run their commands through it.
//
// Invariants: at most one run is under way. Its `done` is called at most once, in a later iteration of the event loop,
// and never from inside the session, so `done` may start the next run or destroy this object. No `done` is called after
// this object is destroyed or the node has stopped.
//
// Thread safety: on the range loop, except for the constructor. The object must end before its router.
class LocalSession {
 public:
  // The commands of a restore may be as large as those between nodes, whatever limits the clients have.
  static constexpr size_t kRestoreCommandBytesMax = size_t{80} << 20;
  struct RestoreBatch {
    std::string commands;  // At least one command, in RESP.
    // If this is not 0, the writes run only while the import or restore with this number is active in their keyspace.
    uint64_t import = 0;
    Consistency writes = Consistency::kDefault;
  };
  // `answered` is false only if the session was closed before all commands had their replies.
  using Done = std::function<void(std::string replies, bool answered)>;

  explicit LocalSession(CommandRouter& router);
  ~LocalSession();

  Session& open(SessionOptions options);  // Makes the session, and lists it among the clients of the node.
  void grant_all_rights();                // Makes the open session one of the node itself, which no rule limits.
  // `done` gets the first `reply_bytes_max` bytes of the replies. If the commands have no reply at all, it is called
  // only when the session is closed. Requires: the session is open.
  void run_commands(std::string_view commands, Done done, size_t reply_bytes_max = SIZE_MAX);
  // Runs `batch` with all rights, and opens the session if necessary. It is an error if the session has been closed.
  void run_for_restore(const RestoreBatch& batch, std::function<void(Result<std::string> replies)> done);

 private:
  void schedule_processing();
  void resume_and_collect_replies();

  CommandRouter& router_;
  std::unique_ptr<Session> session_;
  std::string replies_;
  size_t kept_max_ = 0;
  Done done_;  // The callback of the commands that are running. It is empty between runs.
  bool turn_scheduled_ = false;
  Lifetime life_;
};

}  // namespace cairn::server
