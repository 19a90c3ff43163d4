#include "server/replica/waiting/recent_writes.h"

#include <utility>

#include "server/commands/databases.h"
#include "sharding/token_keys.h"
#include "storage/rows/write_batch.h"

namespace cairn::server {

RecentWrites::Mark RecentWrites::mark() {
  if (!is_recording()) {
    first_ = newest_ = written_.begin_tracking_writes();
  } else if (writes_since_mark_ > 0) {
    newest_ = written_.begin_tracking_writes();
    written_.end_tracking_writes(newest_);
  }
  writes_since_mark_ = 0;
  return newest_;
}

void RecentWrites::record(std::string_view operations) {
  storage::BatchReader reader(operations);
  std::string_view previous;
  for (storage::Op op; reader.next(op);) {
    // A flush or a swap of databases changes keys without naming them.
    if (op.kind == storage::OpKind::kClear || op.key == kDatabasesRow) return stop_recording();
    const std::string_view prefix = sharding::changed_key_of(op.key);
    if (prefix.empty() || std::exchange(previous, prefix) == prefix) continue;
    if (++writes_since_mark_ > kWritesWithoutMarkMax) return stop_recording();
    written_.record_write(prefix);
  }
}

void RecentWrites::stop_recording() { written_.end_tracking_writes(std::exchange(first_, 0)); }

}  // namespace cairn::server
