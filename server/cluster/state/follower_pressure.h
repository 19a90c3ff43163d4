// What followers say about their flushes: a leader that only looks at its own memory would fill theirs.
#pragma once

#include <cstddef>
#include <map>
#include <vector>

#include "base/types.h"
#include "consensus/configuration.h"

namespace cairn::server {

// Pure. Thread safety: one thread.
class FollowerPressure {
 public:
  // What a node has said last: storage::write_delay_ns_per_byte() of its memtables. An unreachable one says nothing.
  void report(NodeId node, bool reachable, double delay_ns_per_byte);
  // Returns how long a leader should pause after a write, in nanoseconds for each byte, so that the flushes of a
  // majority keep up. It is the delay of the slowest voter in the fastest majority that includes `self`. So one slow
  // voter of three throttles nobody, and the result is 0.
  double delay(const std::vector<consensus::Member>& voters, NodeId self) const;

  bool any_lags() const { return lagging_ > 0; }

 private:
  // The write delay that each node asks for. A node without an entry is not slow. Infinity means unreachable.
  std::map<NodeId, double> delays_;
  size_t lagging_ = 0;  // The number of nodes that are reachable and slow.
};

}  // namespace cairn::server
