#include "server/ranges/log_truncation.h"

#include "server/ranges/dispensable_copy.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr Duration kPauseAfterFutileRewrite = kSecond;  // Each try goes through all unapplied entries.
}

void LogTruncation::tick(const std::vector<RangeId>& pinning) {
  size_t asked = 0;
  for (const RangeId range : pinning) {
    Replica* replica = ranges_.find(range);
    if (replica == nullptr) continue;
    storage::Tablet& tablet = replica->tablet();
    if (tablet.writable() && tablet.flushed().index < tablet.applied().index && ++asked > kFlushesAtOnce) break;
    tablet.flush();
    replica->compact_log(true);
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

void LogTruncation::shorten_followed(const std::vector<RangeId>& pinning) {
  for (const RangeId range : pinning) {
    Replica* replica = ranges_.find(range);
    if (replica != nullptr && replica->core().role() != consensus::Role::kLeader) replica->compact_log(true);
  }
}

bool LogTruncation::rewrite_stuck(const std::vector<RangeId>& pinning, const NodeState& node, Instant now) {
  if (pinning.empty() || now < rewrite_at_) return false;
  size_t rewritten = 0;
  for (const RangeId range : pinning) {
    Replica* replica = ranges_.find(range);
    if (replica == nullptr || replica->applier().changes_tablet()) continue;
    // The next start finds rows that end before the log begins, and so it still knows that the copy is damaged.
    if (replica->core().damaged() && is_dispensable(*replica, node))
      replica->step(consensus::Compact{replica->applied()});
    if (replica->core().first_index() <= replica->applied()) continue;
    if (replica->log_driver().rewrite_entries() && ++rewritten == kFlushesAtOnce) break;
  }
  if (rewritten == 0) rewrite_at_ = now + kPauseAfterFutileRewrite;
  return rewritten != 0;
}

}  // namespace cairn::server
