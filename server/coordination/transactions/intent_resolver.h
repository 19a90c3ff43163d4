// Finishes transactions across ranges after their decision. It tells the outcome to the ranges with intents (prepared
// writes), and then lets the anchor range, which stores the decision, forget it. It also finishes the transactions of a
// coordinator that has gone silent.
#pragma once

#include <map>

#include "server/coordination/transactions/transaction_step_sender.h"

namespace cairn::server {

// Runs the next slice of a transaction with many keys in a later iteration of the event loop. A task that is merely
// posted may run in the same iteration, before any reply has been sent.
inline void run_next_slice(const Loop& loop, Task task) { loop.run_after(100 * kMicrosecond, std::move(task)); }

// Invariant: a decision is forgotten only after every other range of its transaction has confirmed that it has followed
// it. Thread safety: on the range loop.
class IntentResolver : DataPlanePart {
 public:
  IntentResolver(const DataPlanePart& part, Ranges& ranges, RangeRouter& router)
      : DataPlanePart(part), ranges_(ranges), router_(router) {}

  // Tells the other ranges of a transaction that it has committed. `anchor` is a key of the range that stores the
  // decision, in the keyspace of `sender`, and `others` has one key of each other range. `done` runs when all have
  // answered. One iteration of the event loop tells `ranges_at_once` of them.
  void propagate_commit_to_participants(const TransactionStepSender& sender, const std::string& id,
                                        const std::string& anchor, const std::vector<RangeKey>& others,
                                        uint64_t writer = 0, Task done = {}, size_t ranges_at_once = SIZE_MAX);
  // Looks in the ranges that this node leads for prepared writes and commit decisions that are overdue.
  void resolve_overdue_transactions();
  // Does the same at once if a node is unhealthy and a command has begun to wait for a lock, which that node may hold.
  void resolve_early_if_node_unhealthy();

 private:
  // The commit decisions stored in one range that all other participating ranges have applied. One request deletes them
  // together.
  struct Followed {
    TransactionStepSender sender;
    std::string key;
    std::vector<std::string> ids = {};
  };
  // A committed transaction whose other ranges are being told.
  struct Commit {
    TransactionStepSender sender;
    std::string id, anchor, resolution;
    std::vector<RangeKey> untold;  // One key of each range that has not been told yet.
    size_t ranges_at_once = 0;
    Task done;
    size_t unanswered = 0;
    bool all_followed = true;
  };
  void send_commit_to_ranges(const std::shared_ptr<Commit>& commit);
  void schedule_decision_cleanup(const TransactionStepSender& sender, const std::string& id, const std::string& anchor);

  Ranges& ranges_;
  RangeRouter& router_;
  // The map's key is the range that stores the commit decisions. It cannot split while it has one.
  std::map<RangeId, Followed> followed_;
  uint64_t lock_waits_ = 0;  // This many commands had met a lock at the last call of resolve_early_if_node_unhealthy().
};

}  // namespace cairn::server
