// Schedules scrubs, which check a node's SSTables for damage: on request, and for all SSTables once in every interval,
// even across restarts. Much more often it checks that their files still exist.
#pragma once

#include <cstdint>
#include <vector>

#include "base/clock.h"
#include "base/types.h"
#include "server/node/duties/node_part.h"
#include "storage/tablet/maintenance/scrub_status.h"

namespace cairn::server {

class ScrubScheduler : NodePart {
 public:
  explicit ScrubScheduler(const NodePart& part) : NodePart(part) {}

  void load();  // Reads from disk when the last scrub of all replicas ended.
  void tick();
  // Checks the SSTables of these replicas, and if they are all, of the retained copies too. False: a scrub is in
  // progress.
  bool try_start_scrub(const std::vector<RangeId>& ranges);
  bool cancel();  // false: none is in progress
  storage::ScrubStatus status() const;

 private:
  void save_last_scrub_time();
  void look_for_missing_sstables_if_due();

  Instant look_at_ = 0;
  uint64_t base_ms_ = 0;  // wall time at which the present interval began
  bool of_all_ = false;   // the newest scrub covers all replicas, and its end is not saved yet
};

}  // namespace cairn::server
