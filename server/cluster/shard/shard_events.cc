// What a shard does about the events of its replicas.
#include <fmt/format.h>

#include "server/cluster/shard/shard.h"
#include "server/replica/replica.h"

namespace cairn::server {

void Shard::need_snapshot(Replica& replica, const consensus::NeedSnapshot& need) {
  // Posted: the core is in the middle of a step.
  run_later([this, range = replica.range(), need] {
    if (Replica* replica = find_replica(range)) snapshots_.want(*replica, need);
  });
}

void Shard::status_changed(Replica& replica) {
  ++status_changes_;
  ranges_.stir();
  router_.leader_changed(replica);
}

void Shard::event(Replica& replica, const consensus::Event& event) {
  using Kind = consensus::Event::Kind;
  ++status_changes_;
  switch (event.kind) {
    case Kind::kBecameLeader:
      note(LogLevel::kInfo, fmt::format("range {}: leader of term {}", replica.range().value, event.term.value));
      return;
    case Kind::kSteppedDown:
      note(LogLevel::kInfo,
           fmt::format("range {}: stepped down in term {} {}", replica.range().value, event.term.value, event.detail));
      return;
    case Kind::kSuspect:
      note(LogLevel::kError,
           fmt::format("range {}: the log of this replica is damaged{}{}. It neither votes nor serves until "
                       "its leader has filled it again",
                       replica.range().value, event.detail.empty() ? "" : ": ", event.detail));
      return;
    case Kind::kFollowerSuspect:
      note(LogLevel::kError,
           fmt::format("range {}: the replica of node {} counts for nothing until it is filled again: {}",
                       replica.range().value, event.node.value, event.detail));
      return;
    case Kind::kFollowerReadmitted:
      note(LogLevel::kInfo,
           fmt::format("range {}: node {} is whole again and counts", replica.range().value, event.node.value));
      return;
    case Kind::kDamaged:
      note(LogLevel::kError,
           fmt::format("range {}: replica is damaged; it serves nothing until its leader has sent a snapshot",
                       replica.range().value));
      return;
    case Kind::kMended:
      note(LogLevel::kInfo, fmt::format("range {}: replica is whole again", replica.range().value));
      return;
    case Kind::kPhase:
      note(LogLevel::kDebug, fmt::format("range {}: term {}, index {}: {}", replica.range().value, event.term.value,
                                         event.index.value, event.detail));
      return;
    case Kind::kConfigurationChanged:
    case Kind::kTransferStarted:
    case Kind::kTransferFailed:
      note(LogLevel::kInfo,
           fmt::format("range {}: {} {}", replica.range().value,
                       event.kind == Kind::kConfigurationChanged ? "configuration" : "transfer", event.detail));
      return;
    default: return;
  }
}

void Shard::replica_failed(Replica& replica, const Error& error) {
  env_.loop->post([this, alive = alive_, range = replica.range(), error] {
    // Its log is whole: what it could not apply comes with a snapshot.
    if (*alive) repairs_.tablet_damaged(range, error);
  });
}

void Shard::snapshot_installed(Replica& replica) {
  note(LogLevel::kInfo,
       fmt::format("range {}: snapshot installed up to {}", replica.range().value, replica.applied().value));
  if (repairs_.mended(replica.range())) metrics_.repairs.add_owned();
  if (replica.range() == kSystemRange) host_.system_replaced();
  if (!replica.shape().is_first()) ranges_.shapes_changed();
}

void Shard::hand_over(Replica& replica, NodeId to) {
  metrics_.handovers.add_owned();
  replica.step(consensus::Transfer{to});
}

}  // namespace cairn::server
