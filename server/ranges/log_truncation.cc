#include "server/ranges/log_truncation.h"

#include <algorithm>

#include "server/ranges/dispensable_copy.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr Duration kPauseAfterFutileRewrite = kSecond;  // Each try goes through all unapplied entries.
// Other replicas may have found corruption at the same moment, and nodes report their health only once a second.
constexpr Duration kAwaitHealthReports = 2 * kSecond;
}  // namespace

void LogTruncation::flush_tablets_pinning_log(const std::vector<RangeId>& pinning) {
  size_t asked = 0;
  for (const RangeId range : pinning) {
    Replica* replica = ranges_.find(range);
    if (replica == nullptr) continue;
    storage::Tablet& tablet = replica->tablet();
    if (tablet.writable() && tablet.flushed().index < tablet.applied().index && ++asked > kFlushesAtOnce) break;
    tablet.flush();
    replica->log_compactor().discard_all_flushed();
  }
  std::erase_if(flushing_, [&](const auto& flush) {
    Replica* replica = ranges_.find(flush.first);
    return replica == nullptr || !replica->writable() || replica->tablet().flushed().index >= flush.second;
  });
  while (!waiting_.empty() && flushing_.size() < kFlushesAtOnce) {
    Replica* replica = ranges_.find(waiting_.extract(waiting_.begin()).value());
    if (replica == nullptr) continue;
    flushing_.emplace_back(replica->range(), replica->tablet().applied().index);
    replica->tablet().flush();
  }
}

void LogTruncation::truncate_follower_logs(const std::vector<RangeId>& ranges_pinning_log) {
  for (const RangeId range : ranges_pinning_log) {
    Replica* replica = ranges_.find(range);
    if (replica != nullptr && replica->core().role() != consensus::Role::kLeader)
      replica->log_compactor().discard_all_flushed();
  }
}

// After a restart, the gap between the tablet and the shortened log still shows that the replica is corrupt. The
// waiting time counts from the corruption. If it counted from when the log is too large, the disk could fill meanwhile.
void LogTruncation::truncate_corrupt_logs(const std::vector<RangeId>& damaged,
                                          const std::vector<RangeId>& ranges_pinning_log, const NodeState& node,
                                          Instant now) {
  const auto may_shorten = [&](RangeId range) {
    Replica* replica = ranges_.find(range);
    return replica != nullptr && replica->core().damaged() && !replica->applier().changes_tablet() &&
           replica->core().first_index() <= replica->applied() && has_quorum_without_replica(*replica, node);
  };
  std::erase_if(dispensable_since_, [&](const auto& entry) { return !may_shorten(entry.first); });
  for (const RangeId range : damaged) {
    if (!may_shorten(range)) continue;
    const Instant since = dispensable_since_.try_emplace(range, now).first->second;
    if (now < since + kAwaitHealthReports || std::ranges::count(ranges_pinning_log, range) == 0) continue;
    Replica& replica = *ranges_.find(range);
    replica.step(consensus::Compact{replica.applied()});
  }
}

bool LogTruncation::rewrite_entries_pinning_log(const std::vector<RangeId>& pinning, Instant now) {
  if (pinning.empty() || now < rewrite_at_) return false;
  size_t rewritten = 0;
  for (const RangeId range : pinning) {
    Replica* replica = ranges_.find(range);
    if (replica == nullptr || replica->applier().changes_tablet()) continue;
    if (replica->core().first_index() <= replica->applied()) continue;
    if (replica->log_driver().reappend_entries_to_shared_log() && ++rewritten == kFlushesAtOnce) break;
  }
  if (rewritten == 0) rewrite_at_ = now + kPauseAfterFutileRewrite;
  return rewritten != 0;
}

}  // namespace cairn::server
