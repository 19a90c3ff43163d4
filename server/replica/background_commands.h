// Runs the commands and scripts of a leader that are too much work for the loop. Each is evaluated in the background
// (detached_command.h), and proposed as a log entry of its own. A script that has to wait holds every key that it has
// used so far, like a command that names them.
#pragma once

#include "server/replica/commit/proposal_batcher.h"
#include "server/replica/waiting/command_queues.h"

namespace cairn::server {

class CommandRunner;

// Invariant: the effects of a script are proposed only if no key that it used was written during its run. Otherwise the
// script runs again.
// Thread safety: on the range loop.
class BackgroundCommands {
 public:
  BackgroundCommands(ReplicaState& replica, CommandRunner& runner, ProposalBatcher& batches, CommandQueues& queues)
      : replica_(replica), runner_(runner), batches_(batches), queues_(queues) {}

  bool takes(const CommandCall& call) const;  // True: the command has too many arguments for the loop.
  void detach(WaitingCommand& waiting);       // Begins the background evaluation, once all earlier effects are applied.
  // Has a background thread evaluate the command, or prepare the next part of its large result for the log.
  void step(WaitingCommand& waiting);
  void discard(WaitingCommand& waiting);  // Cancels the background evaluation of the command, if it has one.
  void end(WaitingCommand& waiting);
  bool has_ready() const { return !ready_.empty(); }
  void propose_ready();

  // Notes which keys a command has written. Requires: script_count() > 0.
  void note_effects(std::string_view operations);
  size_t script_count() const { return scripts_.size(); }
  // Answers with `reply` the scripts that began by `begun_by` and have no effects in the log. Returns their number.
  size_t end_scripts(Instant begun_by, std::string_view reply);
  void watch_scripts();  // Logs the scripts that run for long, and ends those that exceed their time.

 private:
  struct Script {
    Instant began = 0;      // When the script first ran in the background.
    Instant run_began = 0;  // When the script's present run began.
    // The value of the counter moment_ when the script's present run began. Later writes may conflict with it.
    uint64_t moment = 0;
    bool named = false;  // The server's log has a warning about this script.
  };

  void start(WaitingCommand& waiting);
  void read_freely(WaitingCommand& waiting);
  void stepped(WaitingCommand& waiting);
  bool validate_script(WaitingCommand& waiting);
  bool holds_partners(WaitingCommand& waiting);
  bool propose(WaitingCommand& waiting);

  ReplicaState& replica_;
  CommandRunner& runner_;
  ProposalBatcher& batches_;
  CommandQueues& queues_;
  LazyQueue<uint64_t> ready_;           // The ids of the commands whose effects are to be proposed.
  std::map<uint64_t, Script> scripts_;  // The map's key is the id of the waiting command.
  // For each hash of a key, the value of the counter moment_ at its last write. It reveals conflicts with running
  // scripts.
  std::vector<uint64_t> written_;
  uint64_t moment_ = 0;  // Rises whenever a script begins a run.
};

}  // namespace cairn::server
