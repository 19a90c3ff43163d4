// Rows under fresh versions, which nobody sees, enter the log in pieces between the entries of other commands. Their
// command names them at its end. They are the chunks of long strings, and the bulk rows of long commands.
#pragma once

#include "server/replica/commit/replica_state.h"
#include "server/replica/evaluation/bulk_rows.h"
#include "server/replica/waiting/command_queues.h"

namespace cairn::server {

class CommandRunner;

// Thread safety: on the range loop.
class StagedRows {
 public:
  StagedRows(ReplicaState& replica, CommandRunner& runner, CommandQueues& queues, const Lifetime& life)
      : replica_(replica), runner_(runner), queues_(queues), life_(life) {}

  // The command waits, and others with it that name its keys, until the chunks that its evaluation wants are applied.
  void add_chunks(WaitingCommand& waiting);
  // The long command makes its next piece when this one is applied.
  void add_piece(const WaitingCommand& waiting) { bulk_.push_back(waiting.id); }
  void discard_chunks(WaitingCommand& waiting);  // deletes those that no row is going to name
  void serve();
  void sweep();  // deletes the bulk rows of commands that were given up, here or by an earlier leader

  bool load();  // true: prefixes() has what earlier leaders have left
  OpenPrefixes& prefixes() { return prefixes_; }
  bool has_work() const { return !chunking_.empty() || !bulk_.empty(); }
  bool writes_chunks() const { return !chunking_.empty() || chunks_pending_ > 0; }
  bool swept() const { return prefixes_.loaded() && !prefixes_.has_abandoned(); }

 private:
  WaitingCommand* first_of(LazyQueue<uint64_t>& line);
  void propose_chunks(WaitingCommand& waiting);
  void propose_piece(WaitingCommand& waiting);
  void propose(Task when_applied);

  ReplicaState& replica_;
  CommandRunner& runner_;
  CommandQueues& queues_;
  const Lifetime& life_;
  LazyQueue<uint64_t> chunking_, bulk_;  // ids of waiting commands, which are served one after another
  std::vector<uint64_t> chunks_done_;    // those whose strings are applied
  uint64_t chunks_pending_ = 0;          // bytes proposed and not applied
  OpenPrefixes prefixes_;
  bool loading_ = false;
};

}  // namespace cairn::server
