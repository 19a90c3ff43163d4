// Runs the batches of transactions that this node coordinates (docs/design/transactions.md). Batches that want the same
// key form a group, which shares one set of locks and one commit. The class begins attempts of each group until one of
// them ends it.
#pragma once

#include <map>
#include <unordered_set>

#include "server/coordination/transactions/hot_keys.h"
#include "server/coordination/transactions/transaction_attempt.h"

namespace cairn::server {

class SessionHub;

// Invariant: each batch is returned to the owner exactly once, and its members commit together or not at all.
// Invariant: a group has at most one attempt at a time, and takes no further batch once its first attempt has begun.
// Thread safety: on the range loop.
class TransactionGroups : DataPlanePart {
 public:
  class Owner {
   public:
    virtual ~Owner() = default;
    // This is asked before each attempt, and again before it prepares. After false the batch comes to on_unwanted().
    virtual bool is_wanted(const TransactionBatch& batch) = 0;
    virtual void on_unwanted(TransactionBatch batch) = 0;
    virtual void on_done(TransactionBatch batch, BatchResult result) = 0;
    virtual void on_failed(TransactionBatch batch, std::string_view error) = 0;
    // The batch has not run, and has to run in batches of at most `members_max` transactions.
    virtual void on_split(TransactionBatch batch, size_t members_max) = 0;
  };

  TransactionGroups(const DataPlanePart& part, Owner& owner, Ranges& ranges, RangeRouter& router, SessionHub& hub,
                    std::shared_ptr<const SubscriberCounts> audience)
      : DataPlanePart(part),
        owner_(owner),
        ranges_(ranges),
        router_(router),
        hub_(hub),
        audience_(std::move(audience)) {}

  void run(TransactionBatch batch);  // The batch may be returned inside this call.
  void for_each_batch(const std::function<void(TransactionBatch&)>& visit);

  HotKeys& hot_keys() { return hot_keys_; }
  // The last TIME that a script of this node's clients, or one that ran here, has seen. Later scripts see a later one.
  uint64_t script_time_us() const { return script_time_us_; }
  void note_script_time(uint64_t time_us);

  void end_turn() { intent_resolver_.resolve_early_if_node_unhealthy(); }
  void tick();
  void fail_all_for_shutdown();

 private:
  using End = TransactionAttempt::End;
  using Batches = std::vector<TransactionBatch>;
  using Nodes = std::vector<NodeId>;
  // A hot key stays locked for two rounds of replication. The batches that want it meanwhile wait in `followers`, and
  // then form the next group.
  struct Group {
    uint64_t number = 0;
    Batches batches = {}, followers = {};
    KeyspaceId keyspace = {};  // That of the last attempt.
    // The group takes further batches only up to this many transactions. It falls after a group has overrun its time on
    // the event loop, and rises with each group that follows.
    size_t members_max = kGroupMax;
    std::vector<uint64_t> claimed = {};  // The keys that it has put into claims_. Another group may have taken some.
    FurtherKeys further_keys = {};       // The keys that earlier attempts have found while they evaluated.
    bool in_order = false, writes = false;
    // Set in a mixed group, whose batches need not have a key in common. So none may wait for another one's locks, and
    // all their ranges have replicas on exactly these nodes. Of a run only one range does, and wide writes list none.
    std::optional<Nodes> mixed_on = {};
    std::optional<RangeId> anchor = {};  // Set in a mixed group of runs. It has its replicas on `mixed_on`.
    uint32_t attempts = 0, collisions = 0;
    // How many attempts had to start over because a script listed the keys of a range that was not locked as a whole.
    uint32_t listings = 0;
    std::set<KeyspaceId> listed_keyspaces = {};
    Instant began = 0;
    std::shared_ptr<TransactionAttempt> attempt = {};
    std::shared_ptr<bool> killed = {};  // See TransactionAttempt::Plan::killed.
  };

  // transaction_groups_forming.cc
  bool can_join_other_connections(const TransactionBatch& batch) const;
  bool is_wide_write(const TransactionBatch& batch) const;
  bool has_wide_group() const;
  Group* find_group_with_key_of(TransactionBatch& batch);
  Group* join_or_add_group(TransactionBatch batch);  // Returns a new group, which the caller starts, or null.
  Group& add_group_with_precedence(TransactionBatch batch);
  std::optional<Nodes> nodes_for_mixing(const TransactionBatch& batch) const;
  const sharding::RangeDescriptor* find_range_of(const TransactionBatch& batch,
                                                 const std::optional<Nodes>& nodes) const;
  bool fits_mixed_group(const Group& group, const TransactionBatch& batch) const;
  bool try_to_mix(TransactionBatch& batch);
  void start_mixed_group();
  void dissolve(uint64_t number);
  Group& add_group();
  void claim_keys(Group& group, const TransactionBatch& batch);
  void release_claims(Group& group);
  void start_followers(Group& group);

  // transaction_groups.cc
  void start_attempt_later(const Group& group, Duration delay);
  void start_attempt(uint64_t number);
  void begin_attempt_of(Group& group);
  TransactionAttempt::Plan make_attempt_plan(Group& group, const TransactionEvaluator::Facts& facts,
                                             CommandScope scope);
  KeyspaceSettings settings_of(KeyspaceId keyspace) const;
  TransactionEvaluator::Facts evaluator_settings_for(KeyspaceId keyspace, CommandScope scope) const;
  static bool add_receipts_to_attempt(Group& group);
  void finish_or_retry(uint64_t number, End outcome);
  void schedule_retry(Group& group, End outcome);
  void retry_with_first_half(Group& group);
  void finish(Group& group);
  void remember_listings(const Group& group);

  Owner& owner_;
  Ranges& ranges_;
  RangeRouter& router_;
  SessionHub& hub_;
  const std::shared_ptr<const SubscriberCounts> audience_;
  IntentResolver intent_resolver_{*this, ranges_, router_};
  std::map<uint64_t, Group> groups_;
  // For each hash_of_key(), the number of the group that has locked the key or is about to.
  boost::unordered_flat_map<uint64_t, uint64_t> claims_;
  HotKeys hot_keys_;
  uint64_t mixed_group_ = 0;   // The number of the mixed group that has not started yet, or 0.
  Instant crowded_until_ = 0;  // Until then, wide writes expect others and mix.
  uint64_t last_number_ = 0;   // Groups and their attempts draw their numbers from this counter.
  // The ScriptCall::program_identity_hash() of each script whose last run has listed many ranges. Such a script locks
  // all ranges from its first attempt on.
  std::unordered_set<uint64_t> listing_scripts_;
  uint64_t script_time_us_ = 0;
};

}  // namespace cairn::server
