#include "server/node/duties/outcome_monitor.h"

#include <algorithm>
#include <utility>

#include "server/node/data_plane/data_plane.h"
#include "server/replica/replica.h"
#include "server/replica/transaction_participant.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {
constexpr Duration kOutcomeLookEvery = 250 * kMillisecond;
constexpr Duration kCommitsStallAfter = 3 * kSecond;
constexpr Duration kFlushesLagAfter = kSecond;
constexpr Duration kForwardsWaitAfter = 3 * kSecond;

// Covers each way in which a command waits for other nodes. A system range without a leader has a message of its own.
Duration longest_wait_for_other_nodes(DataPlane& data_plane) {
  Duration longest = data_plane.range_router().forwarding().longest_silence();
  longest = std::max(longest, data_plane.convergent().longest_wait_for_replicas());
  if (data_plane.can_reach_system_leader()) longest = std::max(longest, data_plane.system_rows().longest_wait());
  return longest;
}
}  // namespace

void OutcomeMonitor::tick(Instant now) {
  if (now < look_at_) return;
  look_at_ = now + kOutcomeLookEvery;
  // The flag stays set for longer than wait_for_leader, because a client without a leader gets only one error in that
  // time.
  const uint64_t failed = failed_command_count();
  if (std::exchange(failed_, failed) < failed) failing_until_ = now + state_.options.wait_for_leader + kSecond;
  if (had_memory_at_ == 0 || data_plane_.store().has_memory()) had_memory_at_ = now;
  // A client that gives up takes its command along. So the flag stays until its next command has waited as long.
  if (longest_wait_for_other_nodes(data_plane_) >= kForwardsWaitAfter)
    forwards_wait_until_ = now + kForwardsWaitAfter + 2 * kSecond;
  state_.outcomes = {.commands_fail = now < failing_until_,
                     .commits_stall = detect_stalled_commits(now),
                     .clients_paused = data_plane_.router().hub().paused(),
                     .flushes_lag = now >= had_memory_at_ + kFlushesLagAfter,
                     .forwards_wait = now < forwards_wait_until_};
}

uint64_t OutcomeMonitor::failed_command_count() const { return data_plane_.router().hub().failures.get(); }

bool OutcomeMonitor::detect_stalled_commits(Instant now) {
  std::map<RangeId, Waiting> waiting;
  bool stall = false;
  for (Replica* replica : data_plane_.ranges().replicas_to_tick()) {
    const consensus::ReplicatedLog& core = replica->core();
    const TransactionParticipant* participant = replica->participant();
    const bool holds_writes = participant != nullptr && participant->write_holder() != 0;
    if (core.role() != consensus::Role::kLeader || (core.commit_index() >= core.last_index() && !holds_writes))
      continue;
    const auto known = waiting_.find(replica->range());
    const bool same = known != waiting_.end() && known->second.commit == core.commit_index();
    const Waiting& wait = waiting[replica->range()] = same ? known->second : Waiting{core.commit_index(), now};
    stall = stall || now >= wait.since + kCommitsStallAfter;
  }
  waiting_ = std::move(waiting);
  return stall;
}

}  // namespace cairn::server
