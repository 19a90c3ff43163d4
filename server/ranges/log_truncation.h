// Has tablets flushed so that old segments of the shared log can go. Thousands of ranges may have entries in one
// segment: a few are flushed at a time, so that neither the loop nor the flushes of busy ranges wait for all of them.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "base/clock.h"
#include "base/types.h"

namespace cairn::server {

class Ranges;
struct NodeState;

// Thread safety: on the range loop.
class LogTruncation {
 public:
  static constexpr size_t kFlushesAtOnce = 32;

  explicit LogTruncation(Ranges& ranges) : ranges_(ranges) {}

  // Queues one flush for each range. The logs of these ranges keep the entries that followers lack.
  void flush_in_turn(const std::vector<RangeId>& ranges) { waiting_.insert(ranges.begin(), ranges.end()); }
  // `pinning` names the ranges that hold the shared log above its budget. They are flushed first, and their logs keep
  // nothing for followers.
  void flush_tablets_pinning_log(const std::vector<RangeId>& pinning);
  // `ranges_pinning_log` names the ranges that keep the shared log larger than the room on the disk. Those that other
  // nodes lead drop the flushed entries that they have kept for the case that they lead next.
  void truncate_follower_logs(const std::vector<RangeId>& ranges_pinning_log);
  // `ranges_pinning_log` names the ranges that keep the shared log too large. A corrupt replica among them cannot
  // flush. It drops its applied entries once the range has been able to do without it for a while. Every tick has to
  // call this.
  void truncate_corrupt_logs(const std::vector<RangeId>& damaged, const std::vector<RangeId>& ranges_pinning_log,
                             const NodeState& node, Instant now);
  // `pinning` names the ranges that keep the shared log too large. No flush helps those that wait for a majority or a
  // snapshot, so their unapplied entries are written again at its end. True: the log has new records.
  bool rewrite_entries_pinning_log(const std::vector<RangeId>& pinning, Instant now);

 private:
  Ranges& ranges_;
  std::set<RangeId> waiting_;
  // The flushes under way, each with the index that it has to reach.
  std::vector<std::pair<RangeId, LogIndex>> flushing_;
  std::map<RangeId, Instant> dispensable_since_;  // The corrupt replicas that wait to drop their applied entries.
  Instant rewrite_at_ = 0;
};

}  // namespace cairn::server
