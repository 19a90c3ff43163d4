// Rows under fresh versions, which nobody sees, enter the log in pieces between the entries of other commands. Their
// command names them at its end. They are the chunks of long strings, and the bulk rows of long commands.
// One row lists the prefixes of the bulk rows, so that the next leader deletes what a command has left unfinished.
#pragma once

#include "server/replica/commit/replica_state.h"
#include "server/replica/evaluation/detached_command.h"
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
  // The last entry of a long command takes its prefixes off the list. Those of one that was given up wait for sweep().
  void close(const WaitingCommand& waiting, storage::WriteBatch& last);
  void abandon(const WaitingCommand& waiting);
  void serve();

  bool load();   // true: the list has what earlier leaders have left
  void sweep();  // deletes the bulk rows of commands that were given up, here or by an earlier leader
  Prefixes listed() const;
  void remove(const Prefixes& unlisted);  // deletes their rows, and writes the list
  bool has_work() const { return !chunking_.empty() || !bulk_.empty(); }
  bool writes_chunks() const { return !chunking_.empty() || chunks_pending_ > 0; }
  bool swept() const { return loaded_ && abandoned_.empty(); }

 private:
  WaitingCommand* first_of(LazyQueue<uint64_t>& line);
  void propose_chunks(WaitingCommand& waiting);
  void propose_piece(WaitingCommand& waiting);
  void read_list(std::string_view row);
  void write_list(storage::WriteBatch& batch) const;

  ReplicaState& replica_;
  CommandRunner& runner_;
  CommandQueues& queues_;
  const Lifetime& life_;
  LazyQueue<uint64_t> chunking_, bulk_;  // ids of waiting commands, which are served one after another
  std::vector<uint64_t> chunks_done_;    // those whose strings are applied
  uint64_t chunks_pending_ = 0;          // bytes proposed and not applied
  std::map<uint64_t, Prefixes> open_;    // by command
  Prefixes abandoned_;
  bool loading_ = false, loaded_ = false;
};

}  // namespace cairn::server
