// Judges this node by its results, whatever their cause: do the commands of its clients fail, and do the ranges that it
// leads commit? So status also tells of a fault for which it knows no cause. It writes NodeState::outcomes.
#pragma once

#include <cstdint>
#include <map>

#include "base/types.h"
#include "server/node/duties/node_part.h"

namespace cairn::server {

class OutcomeMonitor : NodePart {
 public:
  explicit OutcomeMonitor(const NodePart& part) : NodePart(part) {}

  void tick(Instant now);

 private:
  struct Waiting {  // A leader has entries that are not committed, or a long script holds its writes.
    LogIndex commit;
    Instant since = 0;  // Since when its commit index has stood there.
  };

  uint64_t failed_command_count() const;
  bool detect_stalled_commits(Instant now);

  uint64_t failed_ = 0;
  Instant failing_until_ = 0;
  Instant forwards_wait_until_ = 0;
  Instant had_memory_at_ = 0;  // When writes last did not have to wait for a flush.
  std::map<RangeId, Waiting> waiting_;
  Instant look_at_ = 0;
};

}  // namespace cairn::server
