// Finishes transactions across ranges after their decision. It tells the ranges with intents the outcome, and then lets
// the anchor range forget its decision. It also finishes the transactions of an origin that has gone silent.
#pragma once

#include <map>

#include "server/cluster/transactions/transaction_step_sender.h"

namespace cairn::server {

// Runs the next slice of a transaction with many keys in a later turn of the loop. A task that is merely posted may run
// in the same turn, before any reply has left.
inline void run_next_slice(const Loop& loop, Task task) { loop.run_after(100 * kMicrosecond, std::move(task)); }

// Invariant: a decision is forgotten only after every other range of its transaction has confirmed that it has followed
// it. Thread safety: on the range loop.
class IntentResolver : ShardPart {
 public:
  IntentResolver(const ShardPart& part, Ranges& ranges, RangeRouter& router)
      : ShardPart(part), ranges_(ranges), router_(router) {}

  // Tells the other ranges that the anchor has committed. `anchor` and `others` are one key of each range. `done` runs
  // when all have answered. One turn of the loop tells `ranges_at_once` of them.
  void commit(const TransactionStepSender& sender, const std::string& id, const std::string& anchor,
              const std::vector<std::string>& others, uint64_t writer = 0, Task done = {},
              size_t ranges_at_once = SIZE_MAX);
  void tick();  // Looks for overdue intents and decisions in the ranges that this node leads.

 private:
  // The decisions of one anchor range that all other ranges have followed. One step forgets them together.
  struct Followed {
    TransactionStepSender sender;
    std::string key;
    std::vector<std::string> ids = {};
  };
  // A committed transaction whose other ranges are being told.
  struct Commit {
    TransactionStepSender sender;
    std::string id, anchor, resolution;
    std::vector<std::string> untold;  // One key of each range that has not been told yet.
    size_t ranges_at_once = 0;
    Task done;
    size_t unanswered = 0;
    bool all_followed = true;
  };
  void tell_ranges(const std::shared_ptr<Commit>& commit);
  void forget(const TransactionStepSender& sender, const std::string& id, const std::string& anchor);

  Ranges& ranges_;
  RangeRouter& router_;
  // The map's key is the anchor range, which cannot split while it has a decision.
  std::map<RangeId, Followed> followed_;
};

}  // namespace cairn::server
