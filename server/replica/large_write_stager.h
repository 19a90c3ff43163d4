// Brings large writes into the log in pieces, between the entries of other commands. The pieces are rows under fresh
// versions, which nobody sees until the last entry of their command names them. They are the chunks of long strings,
// and the bulk rows of long commands.
#pragma once

#include "server/replica/commit/replica_state.h"
#include "server/replica/evaluation/detached_command.h"
#include "server/replica/orphaned_chunk_scan.h"
#include "server/replica/waiting/command_queues.h"

namespace cairn::server {

class CommandRunner;

// Invariant: one row lists the prefixes of all unfinished chunks and bulk rows, from the entry of their first piece to
// the entry that refers to them. So the next leader can delete what a command has left behind, and nothing else.
// Thread safety: on the range loop.
class LargeWriteStager {
 public:
  LargeWriteStager(ReplicaState& replica, CommandRunner& runner, CommandQueues& queues, const Lifetime& life)
      : replica_(replica), runner_(runner), queues_(queues), life_(life) {}

  void begin();  // See OrphanedChunkScan::start_if_needed().
  // Queues the long strings of the last evaluation. The command holds its keys and waits until they are applied.
  void add_chunks(WaitingCommand& waiting);
  // Queues the next part of a long command's large result for the log. The command makes another when this one is
  // applied.
  void add_piece(const WaitingCommand& waiting);
  void end_reserve_turn(const WaitingCommand& waiting);  // The command stages no more. See admit_piece().
  // Removes the chunks that the command now refers to from the list of unfinished writes, in the same batch as its
  // effects.
  void keep_used_chunks(const WaitingCommand& waiting);
  void discard_chunks(WaitingCommand& waiting);  // Deletes the chunks of the command that no row is going to name.
  // Takes the row prefixes of a long command off the stored list of unfinished writes, in the command's `final_batch`
  // log entry.
  void mark_write_finished(const WaitingCommand& waiting, storage::WriteBatch& final_batch);
  // Lets delete_abandoned_rows() delete the rows that a cancelled command has already written.
  void mark_staged_rows_abandoned(const WaitingCommand& waiting);
  // The same three steps for a transaction across ranges, whose coordinator sends the rows. The first two write to the
  // open batch. Requires for the first: ensure_unfinished_prefixes_loaded().
  void list_rows_of_transaction(std::string_view id, Prefixes prefixes);
  void keep_rows_of_transaction(std::string_view id);
  void abandon_rows_of_transaction(std::string_view id);
  bool has_rows_of_transaction(std::string_view id) const { return of_transactions_.contains(id); }
  void advance_staged_writes();  // Proposes the next chunks and pieces, as far as memory and the log allow.

  // Reads the list of unfinished large writes that earlier leaders have left. False: it has not come from disk yet.
  bool ensure_unfinished_prefixes_loaded();
  void
  delete_abandoned_rows();  // Deletes the partial results of commands that were given up, here or by an earlier leader.
  void reclaim_orphaned_rows();  // Calls delete_abandoned_rows(), and continues the OrphanedChunkScan.
  Prefixes unfinished_write_prefixes() const;
  void delete_prefixes(const Prefixes& unlisted);  // Deletes the rows under these prefixes, and writes the list again.
  bool has_work() const { return !chunking_.empty() || !bulk_.empty(); }
  bool writes_chunks() const { return !chunking_.empty() || chunks_pending_ > 0; }
  bool swept() const { return loaded_ && abandoned_.empty() && !scan_.has_work(); }

 private:
  bool advance_first_write(LazyQueue<uint64_t>& queue);
  EntryVerdict admit_piece(WaitingCommand& waiting, bool is_chunks);
  bool has_reserve_turn(const WaitingCommand& waiting) const { return reserve_turn_ && *reserve_turn_ == waiting.id; }
  void propose_chunks(WaitingCommand& waiting);
  void propose_next_bulk_batch(WaitingCommand& waiting);
  void load_abandoned_prefixes(std::string_view row);
  void store_unfinished_prefixes(storage::WriteBatch& batch) const;

  ReplicaState& replica_;
  CommandRunner& runner_;
  CommandQueues& queues_;
  const Lifetime& life_;
  // The ids of the commands that have chunks, or a piece of bulk rows, to propose. They are served in this order.
  LazyQueue<uint64_t> chunking_, bulk_;
  std::vector<uint64_t> chunks_done_;  // The ids of the commands whose chunks are all applied.
  uint64_t chunks_pending_ = 0;        // The bytes of chunks that are proposed and not applied.
  std::map<uint64_t, Prefixes> open_;  // The prefixes of the bulk rows of each unfinished command, by its id.
  std::map<std::string, Prefixes, std::less<>> of_transactions_;  // The same for each transaction, by its id.
  Prefixes open_chunks_;  // The prefix of each long string whose first chunk is proposed, and that no row refers to.
  Prefixes abandoned_;    // The prefixes of the rows that delete_abandoned_rows() will delete.
  std::shared_ptr<uint64_t> reserve_turn_;  // The id of the command that holds ReplicaMetrics::reserve_turn, or null.
  OrphanedChunkScan scan_{replica_, runner_, life_};
  bool loading_ = false, loaded_ = false;
};

}  // namespace cairn::server
