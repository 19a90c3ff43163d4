// How long replies take that do not come at once.
#pragma once

#include <algorithm>
#include <vector>

#include "base/types.h"

namespace cairn::server {

// Divides waiting time among the commands of a pipeline, which wait together. Each command is charged only with the
// time since the previous reply, so that all together take no longer than the client has waited. A reply counts as
// previous only if its command arrived no later: a slow command keeps its full time, whatever the client sends and gets
// meanwhile.
// Thread safety: none.
class ReplyLatencies {
 public:
  // Notes the reply of a command that arrived at `arrived` and began at `started`, and returns the time to charge it
  // with.
  Duration took(Instant arrived, Instant started, Instant now) {
    while (!last_.empty() && last_.back().arrived > arrived) last_.pop_back();
    if (!last_.empty()) started = std::max(started, last_.back().replied);
    if (last_.empty() || last_.back().arrived != arrived) last_.push_back({arrived, now});
    last_.back().replied = now;
    if (last_.size() > kArrivals) last_.erase(last_.begin());
    return now - std::min(now, started);
  }

 private:
  // Only this many arrivals are remembered. An older command may be charged with too much time.
  static constexpr size_t kArrivals = 32;
  struct Reply {
    Instant arrived = 0;
    Instant replied = 0;
  };
  std::vector<Reply> last_;  // The newest reply for each time of arrival. Both times rise along the vector.
};

}  // namespace cairn::server
