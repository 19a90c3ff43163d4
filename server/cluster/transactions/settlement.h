// Ends what transactions leave behind: decisions that every range has followed, and the intents and decisions of an
// origin that is silent.
#pragma once

#include <map>

#include "server/cluster/transactions/step_sender.h"

namespace cairn::server {

class Settlement : ShardPart {
 public:
  Settlement(const ShardPart& part, Ranges& ranges, RangeRouter& router)
      : ShardPart(part), ranges_(ranges), router_(router) {}

  // The anchor has committed. `done` runs when the other ranges have answered.
  void commit(const StepSender& sender, const std::string& id, const std::string& anchor,
              const std::vector<std::string>& others, uint64_t writer = 0, Task done = {});
  void tick();  // for the ranges that are led here

 private:
  struct Followed {
    StepSender sender;
    std::string key;
    std::vector<std::string> ids = {};
  };
  void forget(const StepSender& sender, const std::string& id, const std::string& anchor);

  Ranges& ranges_;
  RangeRouter& router_;
  std::map<RangeId, Followed> followed_;  // by anchor, which cannot split while it has a decision
};

}  // namespace cairn::server
