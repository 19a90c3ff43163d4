// How long replies take that do not come at once.
#pragma once

#include <algorithm>
#include <vector>

#include "base/types.h"

namespace cairn::server {

// Commands of a pipeline wait together. Of that time each gets what passed after the reply before it, so that all
// together take no longer than the client waited. A reply counts as one before if its command arrived earlier or
// together: a command that takes a second takes it whatever the client sends and gets meanwhile.
//
// Thread safety: none.
class ReplyTimes {
 public:
  // The reply of a command that arrived at `arrived` and was begun at `started` has come.
  Duration took(Instant arrived, Instant started, Instant now) {
    while (!last_.empty() && last_.back().arrived > arrived) last_.pop_back();
    if (!last_.empty()) started = std::max(started, last_.back().replied);
    if (last_.empty() || last_.back().arrived != arrived) last_.push_back({arrived, now});
    last_.back().replied = now;
    if (last_.size() > kArrivals) last_.erase(last_.begin());
    return now - std::min(now, started);
  }

 private:
  static constexpr size_t kArrivals = 32;  // a command that arrived before these may be said to take longer than it did
  struct Reply {
    Instant arrived = 0;
    Instant replied = 0;
  };
  std::vector<Reply> last_;  // both rise: an earlier reply to a later command says nothing that a later one does not
};

}  // namespace cairn::server
