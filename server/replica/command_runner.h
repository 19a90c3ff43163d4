// Runs the commands of a range's leader. A command is evaluated at once if it can be. Otherwise it waits in the
// CommandQueues for rows from disk, memory, room in the log, a lock, or an earlier command with one of its keys.
// To follow a command, begin at execute() in command_runner_evaluation.cc, which lists the checks in their order.
#pragma once

#include "server/replica/active_expiry.h"
#include "server/replica/admission/entry_demand.h"
#include "server/replica/background_commands.h"
#include "server/replica/commit/proposal_batcher.h"
#include "server/replica/internal_commands.h"
#include "server/replica/large_write_stager.h"
#include "server/replica/replica.h"
#include "server/replica/row_fetcher.h"
#include "server/replica/transaction_participant.h"
#include "server/replica/waiting/blocked_client_queues.h"

namespace cairn::server {

StorageRefusal storage_refusal(const ReplicaState& replica);  // Returns why the range cannot store more data, or kNone.
// Admits a log entry by the disk space of the replicas that must store it. Every write passes this after its evaluation
// and before its effects join the log, so it does not matter which command has made them.
EntryVerdict admit_entry(const ReplicaState& replica, const EntryDemand& entry);
EntryVerdict admit_effects(const ReplicaState& replica, const CommandCall& call, const EntryEffects& effects);
// Tells the evaluator whether the disk is full, so that it refuses only those calls of a script that add data.
void update_disk_state(ReplicaState& replica, Evaluator& evaluator);

// Invariant: a command whose effects are in the log is never evaluated again here, and only the ReplyGate answers it.
// Every reply and every proposal may end the runner. Its queues are empty then and leads() is false, so its functions
// that are still on the stack find nothing more to do.
// Thread safety: on the range loop.
class CommandRunner {
 public:
  CommandRunner(ReplicaState& replica, Leadership& leadership);

  ProposalBatcher& batches() { return batches_; }
  Evaluator& evaluator() { return evaluator_; }
  BackgroundCommands& background() { return background_; }
  LargeWriteStager& write_stager() { return write_stager_; }
  TransactionParticipant& participant() { return participant_; }
  ActiveExpiry& expiry() { return expiry_; }

  // The functions from here to waiting_text() do the work of the Replica functions that replica.h describes.
  ReplyDelivery execute(const CommandCall& call, RespWriter& reply);
  bool read_at_once(const CommandCall& call, RespWriter& reply);
  void write(const std::function<void(RowView&)>& effects, const ReplyTarget& target);
  void resume_held();
  void withdraw(const ClosedClients& clients);
  bool is_idle() const;
  Replica::Backlog backlog() const;
  std::string waiting_text() const;

  bool has_waiting_command(uint64_t session) const { return queues_.has_command_of_local_session(session); }
  bool has_ready() const { return queues_.any_ready(); }  // True: some waiting command may be able to run.
  void send_queue_keepalives();    // Tells other nodes, once a second, that their commands still wait here.
  void continue_waiting_work();    // Continues the work that has waited for the end of the event loop's iteration.
  void schedule_ready_commands();  // Lets the ready commands run in a later iteration of the event loop.
  // Ends the runner, and adds the commands without effects to `leftovers`.
  void stop_and_collect_unproposed(ReplyGate::Leftovers& leftovers);
  bool ended() const { return life_.over(); }
  bool leads() const;
  bool can_store() const { return storage_refusal(replica_) == StorageRefusal::kNone; }
  // True: writes have to wait, because too much of the log is uncommitted, or because a full disk is still freeing
  // space for deletions.
  bool log_is_full() const;

  // The functions from here to hand_back_commands_behind() are in command_runner_evaluation.cc. Their `waiting` is null
  // for a command that has not had to wait.
  void begin_turn();
  // Returns the batch for the next log entry. No command sees the rows that are added to it directly.
  storage::WriteBatch& open_batch();
  const BlockedClientQueues& blocked_clients() const;
  Evaluation run_evaluator(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting);
  // Completes an evaluation: releases or parks its reply, or queues the command for the rows or memory that it lacks.
  ReplyDelivery conclude(const CommandCall& call, RespWriter& reply, size_t reply_start, const Evaluation& result,
                         WaitingCommand* waiting);
  void note_effects(const CommandCall& call, std::string_view operations, Notices notices);
  // Sends a script that uses keys outside of its slot back to the client's node, to run as a transaction (leaving.h).
  // `reply` already says so, and gets the command appended.
  void send_back(const CommandCall& call, std::string& reply, const WaitingCommand* waiting);
  // Returns the later commands of the connection to its node, which has to learn first why `waiting` has not run.
  void hand_back_commands_behind(const WaitingCommand& waiting);

  // True: a FLUSHDB, a SWAPDB or another command has outdated what the waiting command has read or written so far.
  bool is_evaluation_outdated(const WaitingCommand& waiting) const;
  // True: no transaction has locked the key, and no waiting command but `waiting`, which may be null, holds it.
  bool is_free(std::string_view key, const WaitingCommand* waiting) const {
    return queues_.may_use(waiting, key) && !participant_.locks(key);
  }
  // Adds keys to those that a waiting command holds. False: other commands had or have some of them, so the command
  // must run again when it is next in their queues. `validated`: the caller has checked that none of the keys was
  // written since the command read it, so only earlier commands count.
  bool claim_keys(WaitingCommand& waiting, const KeyNames& keys, bool validated = false);
  void start_again(WaitingCommand& waiting);
  void restart_after_pending_writes(WaitingCommand& waiting);
  // Waits until the memory budget grants `bytes`. The command then runs again, on the loop or in the background as
  // before.
  void await_memory(WaitingCommand& waiting, uint64_t bytes);
  void fail_command_on_read_error(WaitingCommand& waiting, const Error& error);
  void reply_and_finish(WaitingCommand& waiting, std::string_view reply);
  // Removes the command from the queues without answering it.
  void remove_command_and_run_next(WaitingCommand& waiting);
  // Returns a task that calls `step` of `part` with the waiting command `id`, if that command still waits by then.
  template <class Part>
  Task with_waiting(uint64_t id, Part* part, void (Part::*step)(WaitingCommand&)) {
    return life_.guard([this, id, part, step] {
      if (WaitingCommand* waiting = queues_.find(id)) (part->*step)(*waiting);
    });
  }

 private:
  // Why a new command cannot run at once. If none is set, it only waits for an earlier command on one of its keys.
  struct Obstacles {
    bool log_full, throttled, runs_long, locked;
  };

  // Puts a new command into the queue for its first obstacle, or refuses it if too many commands wait already.
  ReplyDelivery defer(const CommandCall& call, RespWriter& reply, Obstacles obstacles);
  ReplyDelivery evaluate(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting);
  std::array<uint64_t, 3> index_state() const;
  WaitingCommand* enqueue(const CommandCall& call, RespWriter& reply);
  bool drop_outdated_state(WaitingCommand& waiting);
  void run_ready_commands();
  void evaluate_waiting_command(WaitingCommand& waiting);
  // True: the write has to wait, because flushes or the feed lag, or because it is large and memory is short.
  bool must_throttle(const CommandCall& call);
  void resume_waiting_for_log();

  ReplicaState& replica_;
  Leadership& leadership_;
  Lifetime life_;
  Evaluator evaluator_;
  ProposalBatcher batches_;
  CommandQueues queues_{replica_.options, replica_.metrics.waiting_bytes};
  BackgroundCommands background_{replica_, *this, batches_, queues_};
  LargeWriteStager write_stager_{replica_, *this, queues_, life_};
  RowFetcher fetcher_{replica_, *this, queues_, life_};
  TransactionParticipant participant_;
  ActiveExpiry expiry_{replica_, *this, batches_, queues_, fetcher_};
  InternalCommands internal_{{replica_, leadership_, *this, batches_, queues_, internal_}, life_};
  bool begun_ = false;
  std::array<uint64_t, 3>
      maintained_{};  // What index_state() returned when the host was last told to maintain indexes.
  const WaitingCommand* evaluating_ = nullptr;  // The command that is being evaluated. Null if it has not had to wait.
  const ReplyAddress* evaluating_for_ = nullptr;  // The sender of that command, also if it has not had to wait.
  Instant reassured_at_ = 0;
  uint64_t held_entry_bytes_ = 0;  // The size of an entry that admit_entry() has told to wait. Later writes wait too.
  // The size of the idempotency tokens stored since a full disk used up its allowance for deletions.
  uint64_t overdrawn_token_bytes_ = 0;
  bool running_ready_ = false;
  bool later_ = false;  // The ready commands continue in a later iteration of the event loop.
};

// Counts the command if a split of its keyspace's only range would turn it into a transaction across ranges. The
// planner of splits uses that count.
void count_if_crossing(LoadSample& load, const CommandCall& call, bool crossed_slots, RowView::Effects written);
// Whether the reply refuses a client's command because its keys have moved, and the command goes back to its node.
bool must_follow_moved_keys(const ReplicaState& replica, const CommandCall& call, std::string_view reply);
std::string read_error_reply(const Error& error);

}  // namespace cairn::server
