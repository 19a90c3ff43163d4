// Scrubs of a node's SSTables: on request, and all of them once in every interval, restarts included. Much more
// often it looks whether their files are still there.
#pragma once

#include <cstdint>
#include <vector>

#include "base/clock.h"
#include "base/types.h"
#include "server/cluster/duties/node_part.h"
#include "storage/tablet/scrub_status.h"

namespace cairn::server {

class ScrubScheduler : NodePart {
 public:
  explicit ScrubScheduler(const NodePart& part) : NodePart(part) {}

  void load();  // when the last scrub of all replicas ended
  void tick();
  // Checks the SSTables of these replicas. False: a scrub is under way.
  bool start(const std::vector<RangeId>& ranges);
  bool cancel();                        // false: none is under way
  storage::ScrubStatus status() const;  // of all shards together

 private:
  void save();
  void look_for_files();

  Instant look_at_ = 0;
  uint64_t base_ms_ = 0;  // wall time at which the present interval began
  bool of_all_ = false;   // the newest scrub covers all replicas, and its end is not saved yet
};

}  // namespace cairn::server
