#include "server/cluster/shard/write_admission.h"

#include <algorithm>
#include <utility>

#include "server/cluster/state/node_state.h"
#include "server/cluster/state/shard_metrics.h"
#include "server/replica/replica.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {
constexpr uint64_t kRoomForVotes = 128U << 10;
}  // namespace

bool WriteAdmission::has_memory() const { return storage_.store().has_memory(); }

double WriteAdmission::write_delay() const {
  return storage::write_delay_ns_per_byte(storage_.store().write_pressure());
}

bool WriteAdmission::has_memory_for_large() const {
  uint64_t pending = 0;
  bool writes_chunks = false;
  for (const auto& [range, replica] : ranges_.all()) {
    const Replica::Backlog backlog = replica->backlog();
    pending += backlog.pending_bytes;
    writes_chunks = writes_chunks || backlog.writes_chunks;
  }
  // Ranges that other nodes lead may keep the memtables above the budget: one large write goes on all the same.
  const bool turn = storage_.store().memtable_bytes() < node_.options.store.memtable_budget_bytes || !writes_chunks;
  return turn && pending < node_.options.large_pending_bytes;
}

bool WriteAdmission::has_room() const {
  return storage_.log().has_room() && storage_.store().has_room() && host_.holds_reserve();
}

void WriteAdmission::resume() {
  if (!has_memory() && has_room()) return;
  // From the next range on, and around: the first ones take what the pace lets through.
  const std::vector<Replica*> replicas = ranges_.attended(resumed_first_);
  for (Replica* replica : replicas) replica->resume_held();
  if (!replicas.empty()) resumed_first_ = replicas.front()->range();
}

double WriteAdmission::follower_write_delay(const Replica& replica) const {
  if (!node_.follower_pressure.any_lags()) return 0;
  return node_.follower_pressure.delay(replica.core().configuration().voters, node_.identity.node);
}

// The own flushes pace all ranges together, those of followers every range by itself.
bool WriteAdmission::admits(Replica& replica) {
  if (!has_memory()) {
    if (!std::exchange(memory_stalled_, true)) counters_.memory_stalls.add_owned();
    return false;
  }
  memory_stalled_ = false;
  const double own = write_delay(), followers = follower_write_delay(replica);
  if (own <= 0 && followers <= 0) return true;  // the usual case, without a look at the clock
  const Duration own_wait = pacer_.wait(own, loop_.now());
  const Duration follower_wait = replica.pacer().wait(followers, loop_.now());
  const Duration wait = std::max(own_wait, follower_wait);
  if (wait == 0) return true;
  if (pacing_) return false;
  pacing_ = true;
  counters_.pace_waits[follower_wait > own_wait ? 1 : 0].record_owned(wait);
  loop_.run_after(wait, [this] {
    pacing_ = false;
    resume();
  });
  return false;
}

void WriteAdmission::wrote(Replica& replica, size_t bytes) {
  if (const double delay = write_delay(); delay > 0) pacer_.wrote(bytes, delay, loop_.now());
  if (const double delay = follower_write_delay(replica); delay > 0) replica.pacer().wrote(bytes, delay, loop_.now());
}

// More than a majority can be reached: it may do without one of them.
bool WriteAdmission::others_suffice(const Replica& replica) const {
  const auto& voters = replica.core().configuration().voters;
  const auto reached = [&](const consensus::Member& voter) { return node_.reaches(voter.node); };
  return static_cast<size_t>(std::ranges::count_if(voters, reached)) > voters.size() / 2 + 1;
}

bool WriteAdmission::keeps_back(RangeId range, NodeId to, const consensus::Message& message) const {
  if (!node_.full.any_log || range == kSystemRange) return false;
  const auto* append = std::get_if<consensus::AppendRequest>(&message);
  if (append == nullptr || append->entries.empty() || !FullDisks::holds(node_.full.logs, to, loop_.now())) return false;
  const Replica* replica = ranges_.find(range);
  return replica != nullptr && others_suffice(*replica);
}

// A quarter of a segment is left then. It is kept for what no majority can do without, and the last of it for votes.
bool WriteAdmission::takes(const Replica& replica, const consensus::AppendRequest& append) const {
  if (!has_memory()) return false;
  const storage::SharedLog& log = storage_.log();
  if (log.has_room()) return true;
  if (others_suffice(replica)) return false;
  uint64_t bytes = kRoomForVotes;
  for (const consensus::Entry& entry : append.entries) bytes += entry.payload.size();
  return bytes <= log.room_bytes();
}

}  // namespace cairn::server
