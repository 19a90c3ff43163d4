// Runs the commands of a leader: at once, or when what they wait for has come.
#pragma once

#include "server/replica/commit/batches.h"
#include "server/replica/long_commands.h"
#include "server/replica/participant.h"
#include "server/replica/replica.h"
#include "server/replica/staged_rows.h"

namespace cairn::server {

// Every reply and every proposal may end the runner. Its queues are empty then, and it leads no longer, so its
// functions on the stack find nothing more to do. Thread safety: on the range loop.
class CommandRunner {
 public:
  CommandRunner(ReplicaState& replica, Leadership& leadership);

  Batches& batches() { return batches_; }
  Evaluator& evaluator() { return evaluator_; }
  LongCommands& long_commands() { return long_commands_; }
  StagedRows& staged_rows() { return staged_rows_; }
  Participant& participant() { return participant_; }

  // Replica describes these.
  bool execute(const CommandCall& call, RespWriter& reply);
  bool read_at_once(const CommandCall& call, RespWriter& reply);
  void write(const std::function<void(RowView&)>& effects, const ReplyTarget& target);
  bool expire_due(size_t keys_max);
  void resume_held();
  void withdraw(const ClosedClients& clients);
  bool idle() const;
  Replica::Backlog backlog() const;
  std::string waiting_text() const;

  void reassure_peers();  // It tells other nodes that their commands still wait here, once a second.
  void go_on();           // with what has waited for the end of the turn
  void go_on_later();
  void end(ReplyGate::Leftovers& left);  // adds the commands that have had no effect
  bool ended() const { return life_.over(); }
  bool leads() const;
  bool can_store() const { return no_room_error().empty(); }
  // More is proposed and not committed than the log takes beside another batch: writes wait.
  bool log_is_full() const;

  // Evaluation (replica_evaluate.cc). `waiting` is null for a command that has not had to wait.
  void begin_turn();
  storage::WriteBatch& open_batch();  // for rows that no command sees
  Evaluation run_evaluator(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting);
  bool conclude(const CommandCall& call, RespWriter& reply, size_t reply_start, const Evaluation& result,
                WaitingCommand* waiting);
  void note_effects(const CommandCall& call, std::string_view operations, Notices notices);
  // Tells the planner if this command of a sole range would have been a transaction in several ranges.
  void count_if_crossing(const CommandCall& call, bool crossed_slots, RowView::Effects written);
  void maintain_indexes_after(uint64_t batch);  // whose effects the overlay does not have
  // `reply` says that the command leaves its slot (leaving.h), and gets the rest of that answer.
  void send_back(const CommandCall& call, std::string& reply, const WaitingCommand* waiting);

  // Commands that wait
  bool is_void(const WaitingCommand& waiting) const;
  bool claim_keys(WaitingCommand& waiting, const KeyNames& keys);
  void start_again(WaitingCommand& waiting);
  void start_again_later(WaitingCommand& waiting);
  void fetch_failed(WaitingCommand& waiting, const Error& error);
  void refuse_for_room(WaitingCommand& waiting);
  void answer(WaitingCommand& waiting, std::string_view reply);
  void finish(WaitingCommand& waiting);
  // The task calls `step` of `part` with the command, if that still waits here.
  template <class Part>
  Task with_waiting(uint64_t id, Part* part, void (Part::*step)(WaitingCommand&)) {
    return life_.guard([this, id, part, step] {
      if (WaitingCommand* waiting = queues_.find(id)) (part->*step)(*waiting);
    });
  }

 private:
  std::optional<bool> execute_inner(const CommandCall& call, RespWriter& reply);
  bool evaluate(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting);
  bool tell_outcome(const CommandCall& call, RespWriter& reply);
  static bool counts_keys(const CommandCall& call);
  void count_keys(const CommandCall& call);
  void turn_time_back();
  std::array<uint64_t, 3> index_state() const;
  void expire_overdue(WaitingCommand& waiting, std::string_view meta_key);
  WaitingCommand* enqueue(const CommandCall& call, RespWriter& reply);
  bool bring_up_to_date(WaitingCommand& waiting);
  void start_fetch(WaitingCommand& waiting);
  void fetch(uint64_t id, storage::FetchRequest request);
  void fetch_done(WaitingCommand& waiting, storage::FetchRequest request, Result<storage::FetchResult> result);
  void run_ready();
  void run_one(WaitingCommand& waiting);
  std::string_view no_room_error() const;  // empty: there is room
  // A write that takes memory, and there is none; or a large one while others are on their way.
  bool must_hold(const CommandCall& call);
  void resume_behind();

  ReplicaState& replica_;
  Leadership& leadership_;
  Lifetime life_;
  Evaluator evaluator_;
  Batches batches_;
  CommandQueues queues_{replica_.options, replica_.metrics.waiting_bytes};
  LongCommands long_commands_{replica_, *this, batches_, queues_};
  StagedRows staged_rows_{replica_, *this, queues_, life_};
  Participant participant_;
  bool begun_ = false;
  std::array<uint64_t, 3> tended_{};            // index_state() when the host was last told
  const WaitingCommand* evaluating_ = nullptr;  // null also for a command that has not had to wait
  std::map<uint64_t, OwnedCommand> counting_;   // those that wait for the number of keys, by their order
  Instant reassured_at_ = 0;
  bool running_ready_ = false;
  bool later_ = false;                                                     // ready commands go on in a later turn
  size_t page_fetches_ = 0;                                                // under way
  LazyQueue<std::pair<uint64_t, storage::FetchRequest>> fetches_waiting_;  // for their end, by waiting command
};

std::string read_error_reply(const Error& error);

}  // namespace cairn::server
