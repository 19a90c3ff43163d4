// The commands that wait in a replica: what each one waits for, and which one runs next. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "base/lazy_queue.h"
#include "base/memory_budget.h"
#include "server/call/command_call.h"
#include "server/replica/evaluation/evaluator.h"
#include "server/replica/waiting/key_queues.h"

namespace cairn::server {

class DetachedCommand;

// What a command waits for, apart from the earlier commands that share a key with it.
enum class WaitsFor : uint8_t {
  kNothing,
  // Each of these three has a queue in CommandQueues.
  kAdmission,  // Writes are throttled, because memory is short or because flushes, eviction or the change feed lag.
  kLog,        // Too much of the log is proposed and not committed.
  kLock,       // A transaction across ranges holds one of its keys, or a consistent snapshot or long script all writes.
  // In the other states, a callback continues the command.
  kRows,           // Rows have to be read from disk.
  kChunks,         // The command's long strings are being written to the log.
  kBatch,          // The writes evaluated so far have to be applied to the tablet. Then the command runs again.
  kMemoryBudget,   // The node's MemoryBudget has to grant the memory that the evaluation needs.
  kScriptThread,   // A thread for long scripts has to become free.
  kBackground,     // BackgroundCommands evaluates the command, or proposes its effects.
  kNextIteration,  // The command continues in the next iteration of the event loop, after its caller has returned.
};

struct WaitingCommand {
  uint64_t id = 0;
  uint64_t order = 0;  // The command's number in the order of arrival, among all commands of the leader.
  Instant arrived = 0;
  OwnedCommand command;
  WaitsFor waits_for = WaitsFor::kNothing;
  EvaluationState state;
  // DatabaseChangeTracker::last() when `state` was gathered. 0: `state` is outdated in any case.
  uint64_t data_epoch = 0;
  DatabaseSet databases = 0;  // The databases that the command is known to use.
  uint32_t voided = 0;        // How often a flush or a swap of databases has made the command begin again.
  std::shared_ptr<DetachedCommand> detached;  // The command's evaluation in the background, or null.
  bool proposed = false;                      // The effects of the background evaluation are in the log.
  bool maps_databases = false;  // The background evaluation writes the row that maps the numbers of databases.
  bool only_reads = false;      // The evaluation on the loop has written nothing, not even for an expired key.
  bool lists_keys = false;      // A run of the command has listed keys.
  bool met_lock = false;        // The command is already counted in the metric of lock waits.
  // Further keys that the command needs because of compaction rules of time series, or of the patterns of SORT. It
  // holds them besides the keys that it names.
  KeyNames partners;
  uint64_t command_bytes = 0, chunked_bytes = 0;  // The bytes that CommandQueues has counted for the command.
  uint64_t staged_in_reserve = 0;    // The bytes that a deletion has staged on a disk without room for new data.
  MemoryReservation fetched_memory;  // Counts the rows that were fetched for the command, if they are many.
};

// Invariant: a command is in at most one of the queues for admission, the log and locks, and its `waits_for` names that
// queue.
// Invariant: an id is never used again. So a list of ids may safely name commands that have left.
class CommandQueues {
 public:
  using Commands = std::map<uint64_t, WaitingCommand>;

  // The queues also count their bytes in `node_bytes`, which outlives them.
  CommandQueues(const ReplicaOptions& options, uint64_t& node_bytes)
      : bytes_max_(options.waiting_bytes_max),
        node_bytes_max_(std::max(bytes_max_, MemoryBudget::or_unlimited(options.memory).total() / 4)),
        node_bytes_(node_bytes),
        keys_(options.arguments_here_max / 8) {}

  // True: the call has to queue behind a waiting command, as when they share a key.
  bool conflicts(const CommandCall& call) const { return !commands_.empty() && keys_.has_conflicting_command(call); }
  bool has_command_of_local_session(uint64_t session) const { return keys_.has_command_of_local_session(session); }
  // Adds a copy of the command. Null: too many bytes wait already.
  WaitingCommand* add(const CommandCall& call);
  // True: a script may use this key, because it holds the key or no waiting command does. `waiting` is null for a
  // script that has not had to wait.
  bool may_use(const WaitingCommand* waiting, std::string_view key) const {
    return commands_.empty() || (waiting != nullptr && holds(*waiting, key)) || keys_.is_key_free(key);
  }
  // True: a command with this key has begun, and waits for something other than a lock or its turn.
  bool has_started_command_on_key(std::string_view key) const;
  bool holds(const WaitingCommand& waiting, std::string_view key) const {
    return keys_.is_queued_on_key(waiting.id, key);
  }
  // Returns the keys that the command names or has claimed. A command with very many keys has only the claimed ones.
  const std::vector<std::string>& keys_of(const WaitingCommand& waiting) const { return keys_.keys(waiting.id); }
  enum class Claim : uint8_t {
    kFree,      // No other command had any of the keys.
    kOvertook,  // Only later commands had some.
    kBehind,    // The command now waits for an earlier one.
  };
  // Gives a command its place in the queues of further keys. What later commands have read of these keys no longer
  // counts.
  Claim claim_additional_keys(const WaitingCommand& waiting, const KeyNames& keys);
  // Returns the last command that came before `waiting`, or before now if that is null. With a `connection` only the
  // commands of that one count. Null: there is none.
  const WaitingCommand* find_preceding_command(const WaitingCommand* waiting,
                                               const ReplyAddress* connection = nullptr) const;
  // Puts a command that has done nothing yet, and the later ones of its connection, behind all others, with new ids.
  // They keep their places if one of them has begun, or has keys that it does not name.
  void move_behind_other_connections(WaitingCommand& waiting);
  // Makes the command ready only when an earlier one has left.
  void wait_behind(WaitingCommand& waiting, const WaitingCommand& earlier);
  WaitingCommand* find(uint64_t id);  // Null: the command has left.
  const Commands& all() const { return commands_; }
  void set_chunked_bytes(WaitingCommand& waiting, uint64_t bytes);
  // Removes the command. The commands that waited only for it become ready.
  void remove(WaitingCommand& waiting);
  Commands take_all();  // Removes all commands. No command may be added afterwards.

  // Lists a command as one that may be able to run. pop_ready_command() checks whether it can.
  void make_ready(uint64_t id) { ready_.push_back(id); }
  bool any_ready() const { return !ready_.empty(); }
  // Takes the first ready command. Null: that command was removed meanwhile, or it still waits for something. Requires
  // any_ready().
  WaitingCommand* pop_ready_command();

  // Puts the command at the end of the queue for `reason`, which is kAdmission, kLog or kLock. Requires: the command
  // waits for nothing else.
  void hold(WaitingCommand& waiting, WaitsFor reason);
  size_t held(WaitsFor reason) const {
    return (reason == WaitsFor::kAdmission ? for_admission_ : reason == WaitsFor::kLog ? for_log_ : for_lock_).size();
  }
  // Ends the wait of the first command in the queue for `reason`. Null: that command was removed meanwhile. Requires
  // held(reason) > 0.
  WaitingCommand* pop_held_command(WaitsFor reason);
  // Moves the first `count` writes that wait for admission behind the others.
  void rotate_admission_queue(size_t count);

  // Returns one command of each connection of another node that has waited since `arrived_by`. Returns none if the
  // queues have stood still since the last call: no command has left, works in the background or awaits a lock.
  // `is_paced` says that they wait for something else that makes progress.
  std::vector<ReplyTarget> keepalive_targets(Instant arrived_by, bool is_paced = false);

  // Returns the commands that must not run because their clients have closed, in the order of arrival. If a client has
  // only closed its side, these are its commands that wait for admission, for the log while others wait for admission,
  // or behind such a command. If it is gone, they are all its commands that have written nothing.
  std::vector<uint64_t> commands_of_closed_clients(const ClosedClients& clients) const;
  // Drops the ids of removed commands from the queues for admission and the log. Until then held() counts them.
  void prune_removed_command_ids();

 private:
  LazyQueue<uint64_t>& line(WaitsFor reason) {
    return reason == WaitsFor::kAdmission ? for_admission_ : reason == WaitsFor::kLog ? for_log_ : for_lock_;
  }
  void adjust_queued_bytes(uint64_t before, uint64_t after);

  const uint64_t bytes_max_, node_bytes_max_;
  uint64_t bytes_ = 0;
  uint64_t& node_bytes_;
  uint64_t next_id_ = 1;
  bool moved_ = false;  // A command has left since keepalive_targets() was last called.
  Commands commands_;
  KeyQueues keys_;
  LazyQueue<uint64_t> ready_, for_admission_, for_log_, for_lock_;
};

}  // namespace cairn::server
