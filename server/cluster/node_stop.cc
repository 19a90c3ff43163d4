// How a node ends: leaderships handed over, memtables flushed, replies no longer given.
#include <algorithm>

#include "server/cluster/node.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr Duration kLook = 10 * kMillisecond;
}  // namespace

void Node::poll_until(Instant deadline, std::function<bool()> over, Task done) {
  if (over() || now() >= deadline) return done();
  env_.loop->run_after(kLook,
                       [this, alive = alive_, deadline, over = std::move(over), done = std::move(done)]() mutable {
                         if (*alive) poll_until(deadline, std::move(over), std::move(done));
                       });
}

void Node::drain(Duration limit, Task done) {
  state_.draining = true;
  tell_leaving(LeavingFrame::Stage::kDraining);
  poll_until(
      now() + limit, [this] { return !leaderships_.hand_over_all(); }, std::move(done));
}

void Node::tell_leaving(LeavingFrame::Stage stage) {
  for (const auto& [node, report] : state_.liveness) {
    if (report.liveness.reachable) send(node, LeavingFrame{stage}.encode());
  }
}

void Node::leave(Duration limit, Task done) {
  tell_leaving(LeavingFrame::Stage::kClosing);
  poll_until(
      now() + limit, [this] { return std::ranges::none_of(shards_, &Shard::owes_peers); }, std::move(done));
}

void Node::flush_all(Duration limit, Task done) {
  for (const auto& [range, replica] : replicas_) replica->tablet().flush();
  const auto flushed = [this] {
    return std::all_of(replicas_.begin(), replicas_.end(), [](const auto& entry) {
      const storage::TabletStats stats = entry.second->tablet().stats();
      return stats.memtable_bytes == 0 || stats.corrupt;
    });
  };
  poll_until(now() + limit, flushed, std::move(done));
}

void Node::stop() {
  if (std::exchange(stopped_, true)) return;
  for (const auto& shard : shards_) shard->stop();
}

}  // namespace cairn::server
