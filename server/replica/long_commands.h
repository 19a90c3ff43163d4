// Long commands and scripts are evaluated in the background (detached_command.h), and proposed as an entry of their
// own. A script that has to wait holds every key that it has used so far, like a command that names them.
#pragma once

#include "server/replica/commit/batches.h"
#include "server/replica/waiting/command_queues.h"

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
  void end(WaitingCommand& waiting);
  bool has_ready() const { return !ready_.empty(); }
  void propose_ready();

  void note_effects(std::string_view operations);  // of any command, while there are scripts
  size_t script_count() const { return scripts_.size(); }
  size_t end_scripts(Instant begun_by, std::string_view reply);
  void watch_scripts();

 private:
  struct Script {
    Instant began = 0;      // its first run in the background
    Instant run_began = 0;  // its present one
    uint64_t moment = 0;    // of that one
    bool named = false;     // in the log
  };

  void start(WaitingCommand& waiting);
  void read_freely(WaitingCommand& waiting);
  void stepped(WaitingCommand& waiting);
  bool validate_script(WaitingCommand& waiting);
  bool holds_partners(WaitingCommand& waiting);
  bool propose(WaitingCommand& waiting);

  ReplicaState& replica_;
  CommandRunner& runner_;
  Batches& batches_;
  CommandQueues& queues_;
  LazyQueue<uint64_t> ready_;           // ids of commands whose effects are to be proposed
  std::map<uint64_t, Script> scripts_;  // by the id of the waiting command
  std::vector<uint64_t> written_;       // the last moment of a write, by the place of its key
  uint64_t moment_ = 0;
};

}  // namespace cairn::server
