// Runs the commands and scripts of a leader that are too much work for the loop. Each is evaluated in the background
// (detached_command.h), and proposed as a log entry of its own. A script, or a SORT with a pattern, finds its keys only
// while it runs. So its run is validated at its end, and from then on it holds these keys like a command that names
// them (docs/design/commands.md#scripts).
#pragma once

#include "server/replica/commit/proposal_batcher.h"
#include "server/replica/waiting/command_queues.h"
#include "server/replica/waiting/written_keys.h"

namespace cairn::server {

class CommandRunner;

// Invariant: the effects of a run are proposed only if no key that it used was written since its rows were pinned. A
// listing uses all keys. Otherwise the command runs again.
// Invariant: no two commands put rows under the same version of a key. A run counts its versions on from where the
// range stood at its pin, as other commands do meanwhile. So rows that another command stages count as a write too.
// Invariant: the write hold belongs to the first command in the queues, and only while that has a run. So its holder
// waits for no other command. The hold brings progress, and no result depends on it.
// Thread safety: on the range loop.
class BackgroundCommands {
 public:
  BackgroundCommands(ReplicaState& replica, CommandRunner& runner, ProposalBatcher& batches, CommandQueues& queues)
      : replica_(replica), runner_(runner), batches_(batches), queues_(queues) {}

  bool is_too_large_for_loop(const CommandCall& call) const;  // True: the command has too many arguments for the loop.
  void detach(WaitingCommand& waiting);  // Begins the background evaluation, once all earlier effects are applied.
  // Has a background thread evaluate the command, or prepare the next part of its large result for the log.
  void run_background_step(WaitingCommand& waiting);
  void discard_evaluation(WaitingCommand& waiting);  // Cancels the background evaluation of the command, if it has one.
  void end(WaitingCommand& waiting);
  bool has_ready() const { return !ready_.empty(); }
  void propose_finished_evaluations();

  // Whether a script on the event loop may list keys, which requires that all earlier writes are visible there.
  // `waiting` is null if it has not had to wait.
  bool may_list_keys_on_loop(const WaitingCommand* waiting, const ReplyAddress& sender) const;
  bool validates_any() const { return written_.has_runs(); }
  void note_effects(std::string_view operations);  // Notes which keys a command has written. Requires validates_any().
  // Notes that a command has taken this version of a key for its rows.
  void note_staged_write_for_validation(std::string_view rows_prefix);
  size_t script_count() const;
  // Answers with `reply` the scripts that have run for `min_run_time` and have no effects in the log. Returns their
  // number.
  size_t end_scripts(Duration min_run_time, std::string_view reply);
  void enforce_script_timeouts();  // Logs the scripts that run for long, and ends those that exceed their time.

 private:
  // The state of a command that discovers its keys while it runs, from its first background run to its end.
  struct Validated {
    WrittenKeys::Run run = 0;  // 0: the command has no run just now.
    Instant run_began = 0;
    Duration earlier_runs = 0;  // The total duration of the earlier runs.
    ScriptThread thread = {};   // The thread reserved for the script, until its evaluation starts there.
    uint32_t failed_runs = 0;
    // The pinned rows have every write that was acknowledged, or was sent by the same connection, before the run.
    bool pin_is_complete = false;
    // Further runs block all other writes of the range (the write hold), so that they cannot starve.
    bool wants_hold = false;
    bool is_script = false;
    bool named = false;  // The server's log has a warning about this script.

    Duration run_time(Instant now) const { return earlier_runs + (run != 0 ? now - run_began : 0); }
  };

  Validated* find_validated(const WaitingCommand& waiting);
  void begin_validated_run(WaitingCommand& waiting);
  void end_validated_run(const WaitingCommand& waiting);
  void release_range_write_lock(const WaitingCommand& waiting);
  void pin_rows_and_evaluate(WaitingCommand& waiting);
  void read_without_holding_keys(WaitingCommand& waiting);
  void route_background_result(WaitingCommand& waiting);
  bool validate_used_keys(WaitingCommand& waiting, Validated& validated);
  bool validate_key_listing_or_retry(WaitingCommand& waiting);
  bool verify_keys_held_or_restart(WaitingCommand& waiting);
  bool try_propose_effects(WaitingCommand& waiting);

  ReplicaState& replica_;
  CommandRunner& runner_;
  ProposalBatcher& batches_;
  CommandQueues& queues_;
  LazyQueue<uint64_t> ready_;                // The ids of the commands whose effects are to be proposed.
  std::vector<uint64_t> behind_hold_;        // These become ready again when the write hold ends.
  std::map<uint64_t, Validated> validated_;  // The map's key is the id of the waiting command.
  WrittenKeys written_;
  size_t unapplied_ = 0;  // So many commands have effects in the log that neither the tablet nor the overlay has.
  Lifetime life_;
};

}  // namespace cairn::server
