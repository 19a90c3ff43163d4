// How a node ends: leaderships handed over, memtables flushed, replies no longer given.
#include <algorithm>

#include "server/node/node.h"
#include "server/replica/replica.h"
#include "storage/tablet/store_census.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {

void Node::drain(Duration limit, Task done) {
  state_.draining = true;
  data_plane_.send_to_all(LeavingFrame{LeavingFrame::Stage::kDraining}.encode());
  loop_.poll_until(
      loop_.now() + limit, [this] { return !leaderships_.hand_over_all(); }, std::move(done));
}

void Node::leave(Duration limit, Task done) {
  data_plane_.send_to_all(LeavingFrame{LeavingFrame::Stage::kClosing}.encode());
  const auto may_exit = [this] { return !leaderships_.hand_over_late_arrivals() && !data_plane_.owes_peers(); };
  loop_.poll_until(loop_.now() + limit, may_exit, std::move(done));
}

void Node::flush_all(Duration limit, Task done) {
  for (const auto& [range, replica] : replicas()) replica->tablet().flush();
  const auto flushed = [this] {
    const auto is_flushed = [](const auto& entry) {
      const storage::TabletStats stats = entry.second->tablet().stats();
      return stats.memtable_bytes == 0 || stats.corrupt;
    };
    if (replicas().empty()) return true;
    if (!std::ranges::all_of(replicas(), is_flushed)) return false;
    // Without saved counts that fit these flushes, the next start would read all rows.
    storage::StoreCensus* census = storage::StoreCensus::of(data_plane_.store());
    return census == nullptr || census->save_sums_now();
  };
  loop_.poll_until(loop_.now() + limit, flushed, std::move(done));
}

void Node::stop() {
  if (loop_.stopped()) return;
  loop_.stop();
  data_plane_.stop();
}

}  // namespace cairn::server
