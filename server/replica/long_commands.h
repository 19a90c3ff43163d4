// Long commands and scripts are evaluated in the background (detached_command.h), and proposed as an entry of their
// own. A script that has to wait holds every key that it has used so far, like a command that names them.
#pragma once

#include "server/replica/commit/batches.h"
#include "server/replica/waiting/command_queues.h"
#include "server/replica/waiting/long_scripts.h"

namespace cairn::server {

class CommandRunner;

// Thread safety: on the range loop.
class LongCommands {
 public:
  LongCommands(ReplicaState& replica, CommandRunner& runner, Batches& batches, CommandQueues& queues)
      : replica_(replica), runner_(runner), batches_(batches), queues_(queues) {}

  bool takes(const CommandCall& call) const;  // it has too many arguments for the loop
  void detach(WaitingCommand& waiting);
  void step(WaitingCommand& waiting);     // makes the next piece of its bulk rows
  void discard(WaitingCommand& waiting);  // its evaluation, if it has one
  bool has_ready() const { return !ready_.empty(); }
  void propose_ready();

  LongScripts& scripts() { return scripts_; }
  size_t script_count() const { return scripts_.size(); }
  size_t end_scripts(Instant begun_by, std::string_view reply);
  void watch_scripts();

 private:
  void start(WaitingCommand& waiting);
  void read_freely(WaitingCommand& waiting);
  void stepped(WaitingCommand& waiting);
  bool validate_script(WaitingCommand& waiting);
  bool propose(WaitingCommand& waiting);

  ReplicaState& replica_;
  CommandRunner& runner_;
  Batches& batches_;
  CommandQueues& queues_;
  LazyQueue<uint64_t> ready_;  // ids of commands whose effects are to be proposed
  const std::shared_ptr<size_t> free_reads_ = std::make_shared<size_t>();  // under way; they may outlive this object
  LongScripts scripts_;
};

}  // namespace cairn::server
