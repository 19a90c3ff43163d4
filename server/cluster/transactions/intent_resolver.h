// Ends what transactions leave behind: decisions that every range has followed, and the intents and decisions of an
// origin that is silent.
#pragma once

#include <map>

#include "server/cluster/transactions/step_sender.h"

namespace cairn::server {

// Runs the next slice of a transaction with many keys. A task that is merely posted may run in the same turn of the
// loop, before any reply has left.
inline void run_next_slice(const Loop& loop, Task task) { loop.run_after(100 * kMicrosecond, std::move(task)); }

class IntentResolver : ShardPart {
 public:
  IntentResolver(const ShardPart& part, Ranges& ranges, RangeRouter& router)
      : ShardPart(part), ranges_(ranges), router_(router) {}

  // The anchor has committed. `done` runs when the other ranges have answered. One turn of the loop tells
  // `ranges_at_once` of them.
  void commit(const StepSender& sender, const std::string& id, const std::string& anchor,
              const std::vector<std::string>& others, uint64_t writer = 0, Task done = {},
              size_t ranges_at_once = SIZE_MAX);
  void tick();  // for the ranges that are led here

 private:
  struct Followed {
    StepSender sender;
    std::string key;
    std::vector<std::string> ids = {};
  };
  // A committed transaction whose other ranges are being told.
  struct Commit {
    StepSender sender;
    std::string id, anchor, resolution;
    std::vector<std::string> untold;  // a key of each range
    size_t ranges_at_once = 0;
    Task done;
    size_t unanswered = 0;
    bool all_followed = true;
  };
  void tell_ranges(const std::shared_ptr<Commit>& commit);
  void forget(const StepSender& sender, const std::string& id, const std::string& anchor);

  Ranges& ranges_;
  RangeRouter& router_;
  std::map<RangeId, Followed> followed_;  // by anchor, which cannot split while it has a decision
};

}  // namespace cairn::server
