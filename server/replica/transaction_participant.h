// The part of a range's leader in two-phase commit (docs/design/transactions.md). It answers the steps
// that the origin of a transaction sends, keeps the LockTable, and says which ordinary commands must wait for a lock.
// The origin is the node that coordinates. The anchor is the one range whose log entry decides the transaction. Every
// other range keeps its writes as an intent until it learns that decision.
//
// Invariant: the locks of an intent never lapse. Only the resolution of the intent releases them, and a new leader
// takes them over from the rows before it serves. Other locks end with their lease at the latest.
// Invariant: an anchor commits only while it has its locks, and it drops them when it is asked for the outcome. So the
// answer "aborted" is final.
// Invariant: the receipt of a forwarded transaction enters the log exactly when its writes in this range commit. Until
// then an intent keeps it, and the transaction prepares only if its client's node has not asked about it.
//
// Example: node 1 runs MSET a 1 b 2. Key `a` lies in range 4, and key `b` in range 9, the anchor.
// 1. Both leaders lock their key, and answer with its rows and a token.
// 2. Range 4 gets the prepare step, and commits an intent that holds a = 1. GET a waits from the lock on.
// 3. Range 9 gets the prepare step, and commits b = 2 and the decision in one entry. Then node 1 dies.
// 4. Nobody renews the lease in range 4, so collect_overdue_transactions() reports the intent. IntentResolver asks
//    range 9, hears "committed", and resolves the intent. Range 4 writes a = 1 and unlocks, and the GET answers 1.
// Had node 1 died before step 3, range 9 would have answered "aborted", and range 4 would have dropped the intent.
#pragma once

#include "server/replica/commit/reply_delivery.h"
#include "server/replica/commit/reply_gate.h"
#include "server/replica/unlocked_reads.h"
#include "server/replica/waiting/command_queues.h"
#include "server/replica/waiting/key_change_waiters.h"
#include "server/replica/waiting/lock_table.h"

namespace cairn::server {

class CommandRunner;

// Thread safety: on the range loop.
class TransactionParticipant {
 public:
  // An intent (prepared writes) or a commit decision whose coordinating node has gone silent. IntentResolver finishes
  // its transaction.
  struct Overdue {
    std::string id;
    // True: this range has decided that the transaction commits. False: it only has prepared writes.
    bool decided = false;
    std::string key;  // A key of the transaction in this range.
    // For prepared writes, a key of the range that decides. For a decision, one key of each other range.
    std::vector<std::string> others;
  };

  TransactionParticipant(ReplicaState& replica, CommandRunner& runner, CommandQueues& queues, Term term)
      : replica_(replica), runner_(runner), queues_(queues), term_(term) {}

  void begin();  // Takes over the prepared transactions and commit decisions that earlier leaders have left.
  // Hands the requests of blocked clients that wait for a key to change on to the next leader.
  void hand_over_key_change_waiters(ReplyGate::Leftovers& leftovers);
  bool holds_nothing() const { return locks_.empty() && decisions_.empty() && !snapshot_; }
  bool idle() const {
    return holds_nothing() && change_waiters_.empty() && !change_waiters_.any_woken() && killed_.empty();
  }
  bool has_intents() { return oldest_intent_time(UINT64_MAX) != kNever; }
  // The newest batch whose effects a transaction has read. It may not be committed yet.
  uint64_t shown_batch() const { return shown_batch_; }
  UnlockedReads& unlocked_reads() { return unlocked_reads_; }

  // True: the command has to wait for a transaction. `waiting` is null for a command that has not had to wait yet.
  bool holds_back(const CommandCall& call, const WaitingCommand* waiting) {
    const bool quiet = holds_nothing() && whole_waiter_ == 0 && drains_until_ == 0 && write_holder_ == 0 &&
                       !change_waiters_.any_reserved();
    return (!quiet || call.spec == &kLockStep) && find_blocking_lock(call, waiting).has_value();
  }
  // True: a transaction has locked the key, or it is reserved for a blocked client.
  bool locks(std::string_view key) const {
    return (!locks_.empty() && locks_.conflicting_holder(key, false) != nullptr) ||
           (change_waiters_.any_reserved() && change_waiters_.is_reserved(key));
  }
  // True: a cluster-wide snapshot (a cut) has locked the range, so writes wait.
  bool is_locked_for_snapshot() const { return snapshot_.has_value(); }
  // Ends that lock, if there is one. Every write that does not wait for it has to call this.
  void end_snapshot_lock();
  // The id of the long command that blocks all other writes (the write hold), or 0. Reads continue, and so do
  // transactions that already have locks here, so the holder's run still has to be validated.
  uint64_t write_holder() const { return write_holder_; }
  void set_range_write_lock_holder(uint64_t id);
  void break_shared_locks(std::string_view key);  // The readers that lose their locks begin again.
  // Makes the command wait for a lock. It gets an error instead if a prepared or decided transaction has blocked it for
  // as long as the setting cluster.wait_for_leader.
  void wait_for_lock_or_fail(WaitingCommand& waiting);
  void limit_wait_for_reservations(WaitingCommand& lock_step);  // Call this when a kLockStep has joined the queues.
  void await_release(WaitingCommand& waiting);  // The command is tried again when a lock or the write hold has ended.

  // Runs one step of a transaction or of a cluster-wide snapshot.
  ReplyDelivery evaluate(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting);
  // Runs a kTryStep of a coordinator on this node, and returns its reply. Empty: rows have to be read from disk. It
  // runs no other command and delivers no reply, so it may be called in the middle of a script.
  std::string try_lock_at_once(const CommandCall& call);
  // These two serve a coordinator on this node that commits without intents. The first tells whether, at this moment,
  // the locks are held, the rows that were read under them are committed, and no other leader can exist.
  bool confirms_locks_at_once(std::string_view id, std::string_view token);
  // Call this on the anchor right after the deciding step was sent. If that has had to wait, it will fail.
  void show_commit_or_drop_locks(std::string_view id);
  // Tells what the intents say about a forwarded request that has no receipt in the log. kNotApplied: none has it.
  WriteStatus status_by_intents(NodeId origin, uint64_t request);
  // Reports the effects of any command. They may wake blocked clients, and end shared locks or the lock of a
  // cluster-wide snapshot.
  void note_effects(const CommandCall& call, std::string_view operations);

  void retry_lock_waiters();  // Runs at the end of an event loop iteration, and tries the commands again whose locks
                              // may be free.
  void expire_locks_and_waiters();  // Ends the locks and waits whose time is over.
  // Refuses new transactions for a while, and drops the locks of those that have not prepared their writes. True: no
  // lock or decision is left. A split, a freeze or a flush calls this again and again until it is true.
  bool try_drain_transactions();
  // Reports that a node which coordinates transactions is lost. Its unprepared transactions lose their locks, and
  // collect_overdue_transactions() reports the prepared and the decided ones.
  void drop_origin(NodeId node);
  // Whether a transaction that `node` coordinates has a lock for which a command of another node waits.
  bool has_waiters_blocked_by_node(NodeId node) const;
  // Marks the transactions that run a long script and have not prepared, and returns their number. None of them
  // commits.
  size_t kill_scripts();
  // Returns the transactions whose coordinator is silent. Each is returned again every second until it is finished.
  std::vector<Overdue> collect_overdue_transactions();

 private:
  using Holder = LockTable::Holder;
  // The record, in the deciding range, that a transaction has committed. It stays until all other ranges have committed
  // too.
  struct Decision {
    std::string key;
    std::vector<std::string> others;
    Instant since = 0, due = 0;
  };
  // The lock of a cluster-wide snapshot. It holds writes and new transactions back, and lets reads pass. A transaction
  // that kept its locks may still prepare, which ends this lock, so that the snapshot is taken again.
  struct SnapshotLock {
    std::string id, token;
    Instant lease_end = 0;
    uint64_t marker_batch = 0;
  };
  // What a command has to wait for.
  struct Obstacle {
    Instant since = kNever;  // When the intent or decision in the way began. kNever: something else is in the way.
    std::optional<std::string> key = {};
  };

  std::optional<Obstacle> find_blocking_lock(const CommandCall& call, const WaitingCommand* waiting);
  std::optional<Obstacle> find_key_lock_conflict(const CommandCall& call, const WaitingCommand* waiting);
  Instant oldest_intent_time(uint64_t before_order);
  bool has_earlier_range_lock_request(const WaitingCommand* waiting);

  ReplyDelivery lock_keys_and_read(const CommandCall& call, RespWriter& reply, const WaitingCommand* waiting,
                                   bool may_wait = true);
  void prune_lock_requests(Instant now);
  void try_lock_without_waiting(WaitingCommand& waiting);
  bool can_grant_locks(const CommandCall& call, LockMode mode, const Holder* holder);
  KeyNames consume_key_reservations(const CommandCall& step);  // Returns the keys that were reserved for this step.
  // Without `may_wait`, a step whose rows are not in memory is dropped.
  ReplyDelivery read_locked_rows(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting,
                                 bool may_wait = true);
  void end_awaited_reservations(WaitingCommand& lock_step);
  ReplyDelivery stage_rows(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting);
  ReplyDelivery write_intent_or_commit(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting);
  ReplyDelivery commit_or_abort_intent(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting);
  ReplyDelivery delete_commit_decisions(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting);
  ReplyDelivery release_locks_or_report_outcome(const CommandCall& call, RespWriter& reply);
  ReplyDelivery await_key_change(const CommandCall& call, RespWriter& reply);
  std::string_view renew_lock_lease(const TransactionStep& step);
  ReplyDelivery reply_after_leadership_check(const CommandCall& call, RespWriter& reply, std::string_view text,
                                             uint64_t seen_batch);

  bool admits_receipts(std::string_view receipts);
  uint64_t log_receipts(std::string_view receipts);  // Returns the batch that has them, or 0 if there are none.

  // transaction_participant_snapshots.cc
  std::string_view drain_transactions_for_snapshot(const TransactionStep& step);
  std::string lock_and_write_snapshot_marker(const TransactionStep& step);
  ReplyDelivery release_snapshot_lock(const CommandCall& call, RespWriter& reply);

  std::string next_lock_token();
  // Null: the step's token names no locks of this leader.
  Holder* find_holder_by_step_token(const TransactionStep& step);
  void convert_locks_to_intent(Holder& holder, std::string_view anchor, std::string_view receipts);
  void release_locks(const Holder& holder);
  // Releases the holders that pass the test, except those with an intent.
  void release_unprepared_locks_if(const auto& test) {
    for (auto next = locks_.holders().begin(); next != locks_.holders().end();) {
      if (const Holder& holder = (next++)->second; holder.intent_order == 0 && test(holder)) release_locks(holder);
    }
  }

  ReplicaState& replica_;
  CommandRunner& runner_;
  CommandQueues& queues_;
  const Term term_;
  LockTable locks_;
  std::optional<SnapshotLock> snapshot_;
  KeyChangeWaiters change_waiters_;
  std::map<std::string, Decision, std::less<>> decisions_;  // The map's key is the id of the transaction.
  // For each transaction that waits for its first locks here, when its coordinating node last said that it still wants
  // them.
  std::map<std::string, Instant, std::less<>> awaiting_;
  // For each transaction killed by SCRIPT KILL: until when its steps are refused, even after its locks are gone.
  std::map<std::string, Instant, std::less<>> killed_;
  uint64_t write_holder_ = 0;
  uint64_t shown_batch_ = 0;
  UnlockedReads unlocked_reads_{replica_, runner_, queues_, locks_, shown_batch_};
  uint64_t tokens_ = 0;  // The number of tokens that were given out.
  // The id of the waiting step that wants to lock the whole range, or 0. Later commands wait behind that step.
  uint64_t whole_waiter_ = 0;
  bool begun_ = false;
  bool released_ = false;     // A lock may have ended, so retry_lock_waiters() tries the held commands again.
  Instant drains_until_ = 0;  // No new transaction gets a lock before this time.
  Duration drain_time_ = 0;   // How long the latest try of try_drain_transactions() refuses transactions.
};

}  // namespace cairn::server
