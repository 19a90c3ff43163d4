// The commands that wait in a replica: what each one waits for, and which one runs next. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "base/lazy_queue.h"
#include "server/call/command_call.h"
#include "server/replica/evaluation/evaluator.h"
#include "server/replica/waiting/key_queues.h"

namespace cairn::server {

class DetachedCommand;

// Apart from these, a command waits for every earlier command that shares a key with it.
enum class WaitsFor : uint8_t {
  kNothing,
  kRows,    // from the disk, or for its evaluation in the background
  kMemory,  // flushes lag
  kLog,     // too much is proposed and not committed
  kChunks,  // its long strings are on their way into the log
  kLock,    // a transaction across ranges holds one of its keys
};

struct WaitingCommand {
  uint64_t id = 0;
  uint64_t order = 0;  // of arrival, among all commands of the replica
  Instant arrived = 0;
  OwnedCommand command;
  WaitsFor waits_for = WaitsFor::kNothing;
  EvaluationState state;
  uint64_t data_epoch = 0;                    // of `state`: DataEpochs::last() then; 0: it is void
  DatabaseSet databases = 0;                  // that it is known to use
  uint32_t voided = 0;                        // times that it had to begin again for that
  std::shared_ptr<DetachedCommand> detached;  // its evaluation in the background
  bool proposed = false;                      // the effects of that evaluation are in the log
  bool maps_databases = false;                // they have the row of the databases
  bool only_reads = false;                    // its evaluation on the loop has written nothing, not even for an expiry
  bool met_lock = false;                      // it is counted among those that have waited for one
  KeyNames partners;                          // in rules of time series; it holds them beside the keys that it names
  uint64_t command_bytes = 0, chunked_bytes = 0;  // what CommandQueues has counted for it
};

// Ids are never used again. Lists of ids may name commands that have left.
class CommandQueues {
 public:
  using Commands = std::map<uint64_t, WaitingCommand>;

  // The queues count their bytes in `shard_bytes` too, which outlives them.
  CommandQueues(const ReplicaOptions& options, uint64_t& shard_bytes)
      : bytes_max_(options.waiting_bytes_max), shard_bytes_(shard_bytes), keys_(options.arguments_here_max / 8) {}

  // Does a waiting command share a key with this one?
  bool conflicts(const CommandCall& call) const { return !commands_.empty() && keys_.conflicts(call); }
  // Null: too many bytes wait already.
  WaitingCommand* add(const CommandCall& call);
  // For scripts, which use keys that they do not name. `waiting` is null for one that has not had to wait.
  bool may_use(const WaitingCommand* waiting, std::string_view key) const {
    return commands_.empty() || (waiting != nullptr && holds(*waiting, key)) || keys_.is_free(key);
  }
  // A command that has the key has begun: it waits for something else than a lock or its turn.
  bool is_in_use(std::string_view key) const;
  bool holds(const WaitingCommand& waiting, std::string_view key) const { return keys_.holds(waiting.id, key); }
  // Those that it has claimed too. None of a command with very many.
  const std::vector<std::string>& keys_of(const WaitingCommand& waiting) const { return keys_.keys(waiting.id); }
  // The script takes its place in the queues of these keys. What later commands have read of them becomes void. True:
  // no other command had any of them.
  bool claim(const WaitingCommand& waiting, const KeyNames& keys);
  WaitingCommand* find(uint64_t id);  // null: it has left
  const Commands& all() const { return commands_; }
  void set_chunked_bytes(WaitingCommand& waiting, uint64_t bytes);
  // The commands that were behind it become ready.
  void remove(WaitingCommand& waiting);
  Commands take_all();  // no command may be added afterwards

  // Ready commands may be able to run.
  void make_ready(uint64_t id) { ready_.push_back(id); }
  bool any_ready() const { return !ready_.empty(); }
  // Takes the first ready command. Null: it has left, or it still waits for something. Requires any_ready().
  WaitingCommand* take_ready();

  // Commands wait in the order of these calls. `reason`: kMemory, kLog or kLock.
  void hold(WaitingCommand& waiting, WaitsFor reason);
  size_t held(WaitsFor reason) const {
    return (reason == WaitsFor::kMemory ? for_memory_ : reason == WaitsFor::kLog ? for_log_ : for_lock_).size();
  }
  // Ends the wait of the first one. Null: it has left. Requires held(reason) > 0.
  WaitingCommand* release(WaitsFor reason);
  // Moves the first `count` writes that wait for memory behind the others.
  void rotate_held(size_t count);

  // Returns one command of each connection of another node that has waited since `arrived_by`. Returns none if the
  // queues have stood still since the last call: no command has left, works in the background or awaits a lock.
  std::vector<ReplyTarget> moving_for_peers(Instant arrived_by);

  // The commands that must not run because their clients have closed, in the order of arrival. If the client only
  // closed its side, these are the held commands and those behind one. If it is gone, all that have written nothing.
  std::vector<uint64_t> abandoned_by(const ClosedClients& clients) const;
  void forget_removed();  // held() counts them until then

 private:
  LazyQueue<uint64_t>& line(WaitsFor reason) {
    return reason == WaitsFor::kMemory ? for_memory_ : reason == WaitsFor::kLog ? for_log_ : for_lock_;
  }
  void recount(uint64_t before, uint64_t after);

  const uint64_t bytes_max_;
  uint64_t bytes_ = 0;
  uint64_t& shard_bytes_;
  uint64_t next_id_ = 1;
  bool moved_ = false;  // A command has left since moving_for_peers() was last called.
  Commands commands_;
  KeyQueues keys_;
  LazyQueue<uint64_t> ready_, for_memory_, for_log_, for_lock_;
};

}  // namespace cairn::server
