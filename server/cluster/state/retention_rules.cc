#include "server/cluster/state/retention_rules.h"

#include <fmt/format.h>

#include "base/key_place.h"
#include "server/commands/rows/retention.h"

namespace cairn::server {
namespace {
// The limit of time windows per retention period. Each costs every replica an open file.
constexpr uint64_t kWindowsMax = 1000;
}  // namespace

std::string check_retention_setting(const KeyspaceRecord& record, bool created_with_retention) {
  if (created_with_retention && record.retention_ms == 0) return "a retention can be changed, but not removed";
  if (!created_with_retention && record.retention_ms != 0) return "a keyspace gets its retention when it is created";
  if (!created_with_retention && record.window_ms == 0) return {};
  if (created_with_retention && is_convergent(record.replication.protocol))
    return "a retention needs one leader: the consensus quorum and sites keep no time series";
  if (record.strategy != storage::StrategyKind::kTwcs)
    return fmt::format("a {} needs the compaction strategy twcs", created_with_retention ? "retention" : "window");
  for (const uint64_t ms : {record.retention_ms, record.window_ms}) {
    if (ms != 0 && (ms < kKeptMsMin || ms > kKeptMsMax)) return "a retention or window lies between 1s and 100y";
  }
  if (!created_with_retention || record.window_ms == 0) return {};
  if (record.window_ms > record.retention_ms) return "the window is longer than the retention";
  if (record.window_ms * kWindowsMax < record.retention_ms)
    return fmt::format("a retention has at most {} windows; choose a longer window, or none", kWindowsMax);
  return {};
}

std::string check_size_limit_setting(const KeyspaceRecord& record) {
  if (record.limit == SizeLimit()) return {};
  if (is_convergent(record.replication.protocol))
    return "a size limit needs one leader: the consensus quorum and sites evict no keys";
  return record.retention_ms != 0 ? "a keyspace with a retention has no size limit" : "";
}

storage::TimeWindows compaction_time_windows_of(KeyspaceId id, const KeyspaceRecord& record) {
  return {record.window_ms != 0 ? record.window_ms : Retention{record.retention_ms}.usual_window_ms(),
          has_retention(id)};
}

}  // namespace cairn::server
