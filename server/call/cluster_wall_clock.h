// The time by which a node lets keys expire and stamps its writes: its own clock, unless only that clock jumps, or most
// other nodes' clocks contradict it (docs/operating/running.md#clocks). Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "base/types.h"

namespace cairn::server {

// Keeps each wall clock as its distance from this node's monotonic clock, which never steps. So a step of the node's
// own wall clock shows at once, and the time can continue without that clock.
class ClusterWallClock {
 public:
  static constexpr int64_t kToleranceMs = 2000;  // Two clocks agree if they differ by no more than this.

  uint64_t time_ms(uint64_t wall_ms, Instant now) const {
    const bool follows = alone_ || !kept_ || agree(distance(wall_ms, now), *kept_);
    return follows ? wall_ms : static_cast<uint64_t>(*kept_ + static_cast<int64_t>(now / kMillisecond));
  }
  // Returns the time of the peer whose clock is furthest ahead, or 0. A clock that no node would follow does not count.
  uint64_t latest_peer_time_ms(Instant now) const;
  // Whether most of the nodes that report their clocks agree with time_ms(), or the cluster has no other node.
  bool confirmed() const { return confirmed_; }

  void record_peer_time(NodeId node, uint64_t its_wall_ms, uint64_t wall_ms, Instant now);
  // `members` is the number of nodes in the cluster. Returns a line for the log if the node has stopped following its
  // own wall clock, or follows it again.
  std::optional<std::string> tick(size_t members, uint64_t wall_ms, Instant now);

 private:
  struct Report {
    int64_t distance = 0;
    Instant at = 0;
  };
  static int64_t distance(uint64_t wall_ms, Instant now) { return static_cast<int64_t>(wall_ms - now / kMillisecond); }
  static bool agree(int64_t a, int64_t b) { return a <= b + kToleranceMs && b <= a + kToleranceMs; }
  void update_from_median_clock(int64_t own, Instant now);

  std::map<NodeId, Report> reports_;
  // The time that this node uses, kept as an offset in milliseconds from its monotonic clock.
  std::optional<int64_t> kept_;
  Instant contradicted_since_ = kNever;
  bool alone_ = false;
  bool confirmed_ = false, ever_confirmed_ = false;
  bool told_ = false;  // The log has been told that the node does not follow its own clock.
};

}  // namespace cairn::server
