// The part of a leader in transactions across ranges (docs/internals/decisions/across-ranges.md).
#pragma once

#include "server/replica/commit/reply_gate.h"
#include "server/replica/waiting/command_queues.h"
#include "server/replica/waiting/key_change_waiters.h"
#include "server/replica/waiting/lock_table.h"

namespace cairn::server {

class CommandRunner;

// Locks without an intent end with it. Thread safety: on the range loop.
class Participant {
 public:
  // An intent or a decision whose origin is silent.
  struct Overdue {
    std::string id;
    bool decided = false;
    std::string key;                  // of this range
    std::vector<std::string> others;  // as in its PrepareRequest
  };

  Participant(ReplicaState& replica, CommandRunner& runner, CommandQueues& queues, Term term)
      : replica_(replica), runner_(runner), queues_(queues), term_(term) {}

  void begin();  // takes over the intents and decisions of earlier leaders
  void end(ReplyGate::Leftovers& left);
  bool holds_nothing() const { return locks_.empty() && decisions_.empty(); }
  bool idle() const { return holds_nothing() && change_waiters_.empty() && !change_waiters_.any_woken(); }

  // The command has to wait for a transaction. `waiting` is null for one that has not had to wait.
  bool holds_back(const CommandCall& call, const WaitingCommand* waiting) {
    const bool quiet = holds_nothing() && whole_waiter_ == 0 && drains_until_ == 0 && !change_waiters_.any_reserved();
    return (!quiet || call.spec == &kLockStep) && obstacle(call, waiting).has_value();
  }
  bool locks(std::string_view key) const {
    return (!locks_.empty() && locks_.in_the_way(key, false) != nullptr) ||
           (change_waiters_.any_reserved() && change_waiters_.is_reserved(key));
  }
  bool is_cut() const { return locks_.of_whole_range() != nullptr && locks_.of_whole_range()->of_cut; }  // writes wait
  void note_write();                   // that could not wait: a cut loses its lock
  void hold(WaitingCommand& waiting);  // until it may run, or until it has no hope

  bool evaluate(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting);  // of a step
  void note_effects(const CommandCall& call, std::string_view operations);             // of any command

  void serve();  // at the end of a turn
  void tick();
  // For a split, a freeze or a flush, which ask again until it is true: the range holds nothing of any transaction.
  bool drain();
  void drop_origin(NodeId node);
  size_t kill_scripts();
  std::vector<Overdue> take_overdue();  // each comes again until it is settled

 private:
  using Holder = LockTable::Holder;
  struct Decision {
    std::string key;
    std::vector<std::string> others;
    Instant since = 0, due = 0;
  };
  struct Obstacle {
    Instant since = kNever;  // of an intent or a decision
    std::optional<std::string> key = {};
  };

  std::optional<Obstacle> obstacle(const CommandCall& call, const WaitingCommand* waiting);
  std::optional<Obstacle> locked_key(const CommandCall& call, const WaitingCommand* waiting);
  std::optional<Obstacle> intent_in_slot(uint16_t slot);
  Instant oldest_intent(uint64_t before_order);
  bool whole_is_wanted_before(const WaitingCommand* waiting);

  bool lock(const CommandCall& call, RespWriter& reply, const WaitingCommand* waiting);
  void look_after_lock_steps(Instant now);
  void try_at_once(WaitingCommand& waiting);
  Instant last_wanted(std::string_view id, Instant arrived) const;
  bool may_take(const CommandCall& call, LockMode mode, const Holder* holder);
  KeyNames redeem_reservations(const CommandCall& step);  // Returns the keys that were reserved for this step.
  bool read(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting);
  bool take_share(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting);
  void note_script_time(const TransactionStep& step);
  bool misses_index(const TransactionStep& share);
  bool resolve(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting);
  bool forget(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting);
  bool give_up_locks(const CommandCall& call, RespWriter& reply);
  std::string_view drain_for_cut(const TransactionStep& step);
  std::string mark(const TransactionStep& step);
  bool unmark(const CommandCall& call, RespWriter& reply);
  bool listen(const CommandCall& call, RespWriter& reply);
  std::string_view renew(const TransactionStep& step);
  bool confirm(const CommandCall& call, RespWriter& reply, std::string_view text, uint64_t seen_batch);

  std::string next_token();
  Holder* holder_of(const TransactionStep& step);  // null: its token is not valid
  void keep_intent(Holder& holder, std::string_view anchor);
  void release(const Holder& holder);
  template <class Test>
  void release_if(Test test);  // but for intents

  ReplicaState& replica_;
  CommandRunner& runner_;
  CommandQueues& queues_;
  const Term term_;
  LockTable locks_;
  KeyChangeWaiters change_waiters_;
  std::map<std::string, Decision, std::less<>> decisions_;  // by id
  // Transactions without locks here, by id, and when their origins have last said that they still wait for them.
  std::map<std::string, Instant, std::less<>> awaiting_;
  uint64_t tokens_ = 0;
  uint64_t whole_waiter_ = 0;  // the waiting command that wants the whole range; later ones wait behind it
  bool begun_ = false;
  bool released_ = false;  // held commands may be able to run
  Instant drains_until_ = 0;
  Duration drain_time_ = 0;
};

}  // namespace cairn::server
