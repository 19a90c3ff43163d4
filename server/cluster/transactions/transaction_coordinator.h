// The transactions across ranges whose origin is this node: which of them run together, and what follows an attempt
// (docs/internals/decisions/across-ranges.md).
#pragma once

#include <list>
#include <map>
#include <unordered_set>

#include "server/cluster/transactions/transaction_attempt.h"
#include "server/cluster/wire/range_facts.h"

namespace cairn::server {

class SessionHub;

// Those of one connection run in its order. Thread safety: on the range loop.
class TransactionCoordinator : ShardPart {
 public:
  // One command, EXEC or script. Its target names the connection.
  struct Member {
    OwnedCommand command;
    // The rows tell since when its keys are watched, and are null if it has not run. Without it the reply is delivered.
    std::function<void(std::string_view reply, GatheredRows* rows)> done = {};
    std::function<bool()> is_wanted = {};  // beside that its connection is there
    bool only_reads = false, watches = false;
    bool alone = false;  // its group has fallen apart
    Instant began = 0;
    Instant held_up = kNever;  // Since this time it waits in line for its keys.
  };

  TransactionCoordinator(const ShardPart& part, Ranges& ranges, RangeRouter& router, SessionHub& hub,
                         std::shared_ptr<const SubscriberCounts> audience)
      : ShardPart(part), ranges_(ranges), router_(router), hub_(hub), audience_(std::move(audience)) {}

  // As CommandSink::execute().
  bool execute(const CommandCall& call, RespWriter& reply);
  void submit(Member member);  // it may be done inside this call
  StepSender sender_for(KeyspaceId keyspace, Consistency level = Consistency::kDefault) const;

  TransactionTallies take_tallies() { return std::exchange(tallies_, {}); }  // for RangeReports

  void tick();
  void stop();

 private:
  using End = TransactionAttempt::End;
  using KeyName = std::pair<KeyspaceId, std::string>;
  // A hot key is locked for two rounds. So those that want it meanwhile follow, and then run as one group.
  struct Group {
    uint64_t number = 0;
    std::vector<Member> members = {}, followers = {};
    std::vector<KeyName> claimed = {};
    KeyNames further_keys = {};  // Earlier attempts have found them.
    bool in_order = false, writes = false;
    uint32_t attempts = 0, collisions = 0;
    uint32_t listings = 0;  // So many attempts have ended at a range whose keys a script lists.
    Instant began = 0;
    std::shared_ptr<TransactionAttempt> attempt = {};
  };

  // The transactions of one connection. Those that wait here run as one group if they can.
  struct Line {
    size_t running = 0;
    std::list<Member> waiting = {};
  };

  void tally(const CommandCall& call);
  void advance(uint64_t session);
  void run(std::vector<Member> members);
  bool read_at_once(const CommandCall& call, RespWriter& reply);
  bool may_join_others(const Member& member) const;  // of other connections
  bool is_wanted(const Member& member) const;
  Group& add_group(std::vector<Member> members, bool claims);
  void start_later(const Group& group, Duration delay);
  void start(uint64_t number);
  void add_all_ranges(Group& group, KeyspaceId keyspace) const;
  void learn_from_scripts(const Group& group, TransactionAttempt& attempt);
  TransactionAttempt::Plan plan_for(const Group& group);
  GroupEvaluation::Facts facts_of(KeyspaceId keyspace) const;
  void ended(uint64_t number, End how);
  void try_again(Group& group, End how);
  void release_followers(Group& group);
  void fall_apart(std::vector<Member> members);
  void answer(Member& member, std::string_view reply, GatheredRows* rows = nullptr);

  Ranges& ranges_;
  RangeRouter& router_;
  SessionHub& hub_;
  const std::shared_ptr<const SubscriberCounts> audience_;
  IntentResolver intent_resolver_{*this, ranges_, router_};
  std::map<uint64_t, Line> lines_;  // by session
  std::map<uint64_t, Group> groups_;
  std::map<KeyName, uint64_t> claims_;  // the group that has the key, or is about to
  uint64_t last_number_ = 0;            // of groups and attempts
  TransactionTallies tallies_;
  // The ScriptCall::identity() of the scripts whose last run has listed many ranges. They lock all ranges at once.
  std::unordered_set<uint64_t> listing_scripts_;
  uint64_t script_time_us_ = 0;  // the last TIME that a script has seen
  bool stopped_ = false;
};

}  // namespace cairn::server
