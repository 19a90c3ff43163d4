// The part of a range's leader in MGET and EXISTS across ranges that take no locks (docs/design/transactions.md). It
// reads single keys for NodeRead, which reads all ranges of the node in one iteration of the event loop.
#pragma once

#include <vector>

#include "server/replica/read_keys.h"
#include "server/replica/waiting/command_queues.h"
#include "server/replica/waiting/lock_table.h"
#include "server/replica/waiting/recent_writes.h"

namespace cairn::server {

class CommandRunner;
struct ReplicaState;

// Every call names one key, and is an MGET, an EXISTS or a TOUCH. A read sees uncommitted writes, as any command does.
// Invariant: what was read may reach a client only after is_confirmed() or confirm() has vouched for it.
// Thread safety: on the range loop.
class UnlockedReads {
 public:
  // How long a mark vouches that its keys do not expire. After that, the validation reads them again.
  static constexpr uint64_t kAliveForMs = 500;
  static constexpr std::string_view kConfirmed = "+CONFIRMED\r\n";

  using Readers = std::vector<std::function<void(bool is_confirmed)>>;

  // What one pass over some keys of the range has gathered.
  struct Pass {
    uint64_t time_ms = 0;  // Keys expire by this time.
    // If this is later than `time_ms`, it stays so only while no key that was read expires until then.
    uint64_t alive_until_ms = 0;
    uint64_t seen_batch = 0;
    KeyLookups lookups = {};
    std::vector<std::string> missing_rows = {};
  };
  enum class Outcome : uint8_t {
    kReplied,
    kCold,  // The key needs the rows that were added to Pass::missing_rows.
    // The read has to delete the key or publish an event, lacks memory, or needs a long string from the disk.
    kNeedsLocks,
  };

  // `shown_batch` is TransactionParticipant::shown_batch().
  UnlockedReads(ReplicaState& replica, CommandRunner& runner, const CommandQueues& queues, const LockTable& locks,
                uint64_t& shown_batch)
      : replica_(replica), runner_(runner), queues_(queues), locks_(locks), shown_batch_(shown_batch) {}

  // Returns the time of the range. Call this before the functions below, in each iteration of the event loop.
  uint64_t begin();
  // True: the value of the key is not known just now, above all because a transaction has prepared a write to it.
  bool is_blocked(const CommandCall& call) const;
  // Runs `task` at the end of the first iteration in which the key is not blocked, before other transactions can lock
  // it. The task never runs if `wanted` expires or the leadership ends before.
  void when_unblocked(const CommandCall& call, std::weak_ptr<void> wanted, Task task);
  // Requires: the key is not blocked. `fetched` has the rows that earlier passes have missed, or is null.
  Outcome read(const CommandCall& call, RespWriter& reply, Pass& pass, EvaluationState* fetched);

  ReadMark mark(const Pass& pass);
  // True: this leadership has made the mark, and has not written the key since.
  bool is_unwritten_since(const ReadMark& mark, const CommandCall& call);
  // True: the key has had the same value from the mark until now, and has not expired by `time_ms`.
  bool validate(const ReadMark& mark, const CommandCall& call, uint64_t time_ms);

  // True: the batch is committed, and the lease proves that this node still leads.
  bool is_confirmed(uint64_t seen_batch, const ReplyTarget& target);
  // Delivers kConfirmed to the target once both are known to be true, and otherwise an error. It may do so at once.
  // The target's receiver passes the reply to `readers`, and empties that list.
  void confirm(uint64_t seen_batch, ReplyTarget target, const std::shared_ptr<Readers>& readers);
  // Returns the readers of a confirmation that also covers a read of this moment, because its round has not begun yet.
  // Null: there is none.
  std::shared_ptr<Readers> find_open_confirmation(uint64_t seen_batch);

  void note_effects(std::string_view operations) {
    if (writes_.is_recording()) writes_.record(operations);
  }
  void wake_unblocked_reads() {
    if (!waiters_.empty()) run_unblocked_waiters();
  }

 private:
  struct Waiter {
    OwnedCommand command;
    std::weak_ptr<void> wanted;
    Task task;
  };

  struct Confirmation {
    uint64_t round = 0, seen_batch = 0;
    std::weak_ptr<Readers> readers = {};
  };

  Evaluation evaluate(const CommandCall& call, RespWriter& reply, uint64_t time_ms, EvaluationState* fetched);
  bool take_missing_rows(Pass& pass);
  void run_unblocked_waiters();

  ReplicaState& replica_;
  CommandRunner& runner_;
  const CommandQueues& queues_;
  const LockTable& locks_;
  uint64_t& shown_batch_;
  Confirmation last_confirmation_;
  RecentWrites writes_;
  std::vector<Waiter> waiters_;
  std::string key_prefix_;
};

}  // namespace cairn::server
