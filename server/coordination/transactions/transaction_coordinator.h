// The entry point for transactions across ranges (docs/design/transactions.md). It queues the transactions of each
// connection of this node, and runs them in batches: without locks, on the node that leads their ranges, or in the
// TransactionGroups of this node. It also takes the batches that other nodes have forwarded.
//
// Example: a client of node 2 sends MSET a 1 b 2, and node 1 leads the ranges of both keys.
// 1. Node 2 forwards the batch as request 41 to the range of `a`, like any write.
// 2. Node 1 locks both keys, evaluates and commits. The receipt of request 41 commits with the write of `a`.
// 3. Node 1 dies before it answers. Node 2 asks the next leader of that range, which answers from the receipt.
// Had the question come before step 2, the range would have answered "not applied", and refused the transaction later.
#pragma once

#include <list>
#include <map>

#include "server/cluster/wire/range_facts.h"
#include "server/coordination/transactions/lock_free_reader.h"
#include "server/coordination/transactions/transaction_groups.h"

namespace cairn::server {

// Invariant: a connection has at most one batch running, so its transactions run in the order in which they came.
// Invariant: each transaction is answered once. A batch is forwarded again, or returned, only if it was not applied.
// Thread safety: on the range loop.
class TransactionCoordinator final : DataPlanePart, private TransactionGroups::Owner {
 public:
  TransactionCoordinator(const DataPlanePart& part, Ranges& ranges, RangeRouter& router, SessionHub& hub,
                         std::shared_ptr<const SubscriberCounts> audience)
      : DataPlanePart(part), ranges_(ranges), router_(router), hub_(hub), audience_(std::move(audience)) {}

  // Runs a command as a transaction. True: the reply was appended. False: it is delivered later.
  bool execute(const CommandCall& call, RespWriter& reply);
  void enqueue_for_session(PendingTransaction transaction);  // It may be answered inside this call.
  void execute_run(std::vector<OwnedCommand> run);           // See CommandSink::execute_run().
  TransactionStepSender make_step_sender(KeyspaceId keyspace) const;
  // Returns the sender for the keyspace in which a transaction of `keyspace` finds this key.
  TransactionStepSender make_step_sender(KeyspaceId keyspace, std::string_view key) const;

  // Runs a request that has reached `leader`, and concerns other ranges of this node too.
  void serve_forwarded(const CommandCall& call, Replica& leader);
  void withdraw_forwarded(const ClosedClients& clients);
  void drop_forwarded_of(NodeId peer);

  // Returns how many transactions have begun in each range since the last call, for the reports to the planner.
  TransactionTallies take_tallies() { return std::exchange(tallies_, {}); }
  // Returns the keyspaces in which a transaction was too large for several ranges since the last call.
  std::set<KeyspaceId> take_outgrown_keyspaces() { return std::exchange(outgrown_, {}); }

  void end_turn() { groups_.end_turn(); }
  void tick();
  void fail_all_for_shutdown();

 private:
  // The queue of one connection's transactions.
  struct Line {
    bool running = false;
    std::list<PendingTransaction> waiting = {};
  };

  void add_load_to_first_key_range(const CommandCall& call, size_t commands = 1);
  void start_next_of_session(uint64_t session);
  void start_batch(TransactionBatch batch);
  void return_run(TransactionBatch batch, size_t commands_max);
  void end_batch_of_session(uint64_t session);
  void coordinate_here(TransactionBatch batch);
  void forward_or_coordinate(TransactionBatch batch);
  bool can_forward(const TransactionBatch& batch) const;
  // Returns a key whose leader should coordinate the batch, or nothing if this node should.
  std::optional<std::string> choose_key_of_coordinator(const TransactionBatch& batch);
  void on_forwarded_reply(TransactionBatch batch, std::string_view reply);
  bool can_still_commit(const BatchOrigin& origin, KeyspaceId keyspace);
  bool has_outlasted_closed_client(const TransactionBatch& batch) const;
  void deliver(const PendingTransaction& transaction, std::string_view reply, const KeyMoments* moments = nullptr);

  // TransactionGroups::Owner
  bool is_wanted(const TransactionBatch& batch) override;
  void on_unwanted(TransactionBatch batch) override;
  void on_done(TransactionBatch batch, BatchResult result) override;
  void on_failed(TransactionBatch batch, std::string_view error) override;
  void on_split(TransactionBatch batch, size_t members_max) override;

  Ranges& ranges_;
  RangeRouter& router_;
  SessionHub& hub_;
  const std::shared_ptr<const SubscriberCounts> audience_;
  LockFreeReader reader_{*this, ranges_, router_, hub_};
  TransactionGroups groups_{*this, *this, ranges_, router_, hub_, audience_};
  std::map<uint64_t, Line> lines_;  // The map's key is the session.
  TransactionTallies tallies_;
  std::set<KeyspaceId> outgrown_;
  Instant keepalive_at_ = 0;
  bool stopped_ = false;
};

}  // namespace cairn::server
