// Runs the transactions across ranges whose clients are connected to this node
// (docs/design/transactions.md). It puts transactions that want the same hot key, or come in one
// pipeline, into a group that shares one set of locks. It begins attempts of each group until one ends it, and delivers
// the replies.
#pragma once

#include <list>
#include <map>
#include <unordered_set>

#include "server/cluster/wire/range_facts.h"
#include "server/coordination/transactions/lock_free_reader.h"
#include "server/coordination/transactions/transaction_attempt.h"

namespace cairn::server {

class SessionHub;

// Invariant: the transactions of one connection run in the order in which they came, and each is answered once.
// Invariant: a group has at most one attempt at a time, and takes no further member once its first attempt has begun.
// Thread safety: on the range loop.
class TransactionCoordinator : DataPlanePart {
 public:
  // One transaction: a command, an EXEC or a script. The reply target of its command names the connection.
  struct Member {
    OwnedCommand command;
    // If set, this gets the reply in place of the connection. `rows` tells since when the keys are watched, and is null
    // if the transaction has not run.
    std::function<void(std::string_view reply, TransactionReadCache* rows)> done = {};
    std::function<bool()> is_wanted = {};  // If set, the transaction is given up once this returns false.
    bool only_reads = false, watches = false;
    // The transaction must run by itself. It was in a batch of transactions that could not commit together.
    bool alone = false;
    Instant began = 0;
    Instant held_up = kNever;  // Since this time the transaction waits for keys that others hold.
  };

  TransactionCoordinator(const DataPlanePart& part, Ranges& ranges, RangeRouter& router, SessionHub& hub,
                         std::shared_ptr<const SubscriberCounts> audience)
      : DataPlanePart(part), ranges_(ranges), router_(router), hub_(hub), audience_(std::move(audience)) {}

  // Runs a command as a transaction. True: the reply was appended. False: it is delivered later.
  bool execute(const CommandCall& call, RespWriter& reply);
  void enqueue_for_session(Member member);  // The member may be answered inside this call.
  TransactionStepSender make_step_sender(KeyspaceId keyspace, Consistency level = Consistency::kDefault) const;

  // Returns how many transactions have begun in each range since the last call, for the reports to the planner.
  TransactionTallies take_tallies() { return std::exchange(tallies_, {}); }

  LockFreeReader& reader() { return reader_; }

  void end_turn() { intent_resolver_.resolve_early_if_node_unhealthy(); }
  void tick();
  void fail_all_for_shutdown();

 private:
  using End = TransactionAttempt::End;
  using KeyName = std::pair<KeyspaceId, std::string>;
  // A batch of transactions that share their locks and commit together. A hot key stays locked for two round trips, so
  // the transactions that want it meanwhile wait in `followers`, and then run as the next batch.
  struct Group {
    uint64_t number = 0;
    std::vector<Member> members = {}, followers = {};
    // The keys that this batch of transactions has locked or is about to lock, as entered in claims_.
    std::vector<KeyName> claimed = {};
    KeyNames further_keys = {};  // The keys that earlier attempts have found while they evaluated.
    bool in_order = false, writes = false;
    uint32_t attempts = 0, collisions = 0;
    // How many attempts had to start over because a script listed the keys of a range that was not locked as a whole.
    uint32_t listings = 0;
    Instant began = 0;
    std::shared_ptr<TransactionAttempt> attempt = {};
    std::shared_ptr<bool> killed = {};  // See TransactionAttempt::Plan::killed.
  };

  // The queue of one connection's transactions. The waiting ones start when none runs, as one batch if they can.
  struct Line {
    size_t running = 0;
    std::list<Member> waiting = {};
  };

  void add_load_to_first_key_range(const CommandCall& call);
  void start_next_of_session(uint64_t session);
  void start_or_join_group(std::vector<Member> members);
  // Whether the transaction may commit in one batch with transactions of other connections.
  bool can_batch_across_connections(const Member& member) const;
  bool is_client_still_waiting(const Member& member) const;
  Group& add_group(std::vector<Member> members, bool claims);
  void claim_keys_for_batching(Group& group, const OwnedCommand& command);
  void start_attempt_later(const Group& group, Duration delay);
  void start_attempt(uint64_t number);
  void add_lock_key_per_range(Group& group, KeyspaceId keyspace) const;
  void remember_script_time_and_listings(const Group& group, TransactionAttempt& attempt);
  TransactionAttempt::Plan make_attempt_plan(Group& group);
  TransactionEvaluator::Facts evaluator_settings_for(KeyspaceId keyspace) const;
  void reply_or_retry_after_attempt(uint64_t number, End outcome);
  void schedule_retry(Group& group, End outcome);
  void start_transactions_queued_behind(Group& group);
  void requeue_to_run_individually(std::vector<Member> members);
  void reply_and_start_next(Member& member, std::string_view reply, TransactionReadCache* rows = nullptr);

  Ranges& ranges_;
  RangeRouter& router_;
  SessionHub& hub_;
  const std::shared_ptr<const SubscriberCounts> audience_;
  IntentResolver intent_resolver_{*this, ranges_, router_};
  LockFreeReader reader_{*this, ranges_, router_};
  std::map<uint64_t, Line> lines_;  // The map's key is the session.
  std::map<uint64_t, Group> groups_;
  // For each key, the number of the batch of transactions that has locked it or is about to.
  std::map<KeyName, uint64_t> claims_;
  uint64_t last_number_ = 0;  // Batches of transactions and their attempts draw their numbers from this counter.
  TransactionTallies tallies_;
  // The ScriptCall::program_identity_hash() of each script whose last run has listed many ranges. Such a script locks
  // all ranges from its first attempt on.
  std::unordered_set<uint64_t> listing_scripts_;
  uint64_t script_time_us_ = 0;  // The last TIME that a script of this node has seen.
  bool stopped_ = false;
};

}  // namespace cairn::server
