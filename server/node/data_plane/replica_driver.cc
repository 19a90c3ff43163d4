#include "server/node/data_plane/replica_driver.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/plant.h"
#include "server/call/trace/trace_recorder.h"
#include "server/cluster/planner/quorum_loss_planner.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/wire/replica_report.h"
#include "server/cluster/wire/requests.h"
#include "server/cluster/zones/two_zones.h"
#include "server/commands/import.h"
#include "server/node/data_plane/write_admission.h"
#include "server/replica/replica.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
// The interval for repeating the report that an order is complete. The leader of the system range keeps such reports
// only in memory.
constexpr Duration kTellAgainAfter = 100 * kMillisecond;
constexpr size_t kKeysAtOnce = 200;               // Keys that one range expires in one step, which takes about 0.5 ms.
constexpr size_t kKeysPerTurn = 1000;             // Keys that all ranges together expire in one pass.
constexpr Duration kNextTurn = 5 * kMillisecond;  // The pause between passes while expired keys remain.

std::string describe_voters_and_learners(const consensus::Configuration& configuration) {
  const auto list = [](std::string_view title, const std::vector<consensus::Member>& members) {
    std::string text;
    for (const auto& member : members) text += fmt::format("{}{}", text.empty() ? title : ", ", member.node.value);
    return text;
  };
  return "configuration" +
         (configuration.voters.empty() ? " without voters" : list(": voters ", configuration.voters)) +
         list("; former voters ", configuration.outgoing) + list("; learners ", configuration.learners);
}

// A primary zone commits a move alone. The old standby replica must not be deleted before the new one knows that it
// votes, because a recovery would find no voter.
bool awaits_new_voters(const Replica& leader, const sharding::RangeDescriptor& row, const Directory& directory) {
  if (row.joining.empty() || !TwoZones(directory).quotas(row.keyspace_id).applies()) return false;
  const consensus::ReplicatedLog& core = leader.core();
  return std::ranges::any_of(row.joining, [&](const auto& member) {
    return core.configuration().is_voter(member.first) &&
           core.configuration_at(core.durable_on(member.first)) != core.configuration();
  });
}
}  // namespace

// ---- turns ----

void ReplicaDriver::schedule_replica(Replica& replica) {
  if (!replica.set_touched(true)) touched_.push_back(replica.range());
}

void ReplicaDriver::process_scheduled_replicas() {
  std::vector<RangeId> ranges = std::exchange(touched_, {});
  std::ranges::sort(ranges);
  for (const RangeId range : ranges) {
    Replica* replica = store_.ranges().find(range);
    if (replica == nullptr) continue;
    replica->set_touched(false);
    if (!node_.directory.with_orders().empty()) advance_and_report_range_change(*replica);
    // Group commit: while a log write is in progress, new writes are collected to share one entry, message and sync.
    const bool gather = store_.storage().log().writing();
    replica->end_turn(gather);
    if (gather && replica->has_unproposed()) gathering_.insert(range);
    routing_.router().follower_reads().applied(range);
    store_.ranges().mark_for_ticks(*replica);
    const Instant deadline = replica->next_deadline();
    Instant& known = deadline_of_.try_emplace(range, kNever).first->second;
    if (known != deadline) {
      deadlines_.erase({known, range});
      known = deadline;
      if (deadline != kNever) deadlines_.insert({deadline, range});
    }
  }
  read_rounds_.send_requests();
}

void ReplicaDriver::arm_deadline_timer() {
  if (loop_.stopped()) return;  // the timer would fire for ever, and the loop never end
  const Instant next = deadlines_.empty() ? kNever : deadlines_.begin()->first;
  if (next >= deadline_armed_) return;  // An earlier timer is set already, and will arm this deadline.
  if (deadline_timer_ != 0) loop_.cancel(deadline_timer_);
  const Instant now = loop_.now();
  deadline_armed_ = next;
  deadline_timer_ = loop_.run_after(next > now ? next - now : 0, [this] {
    deadline_timer_ = 0;
    deadline_armed_ = kNever;
    const Instant now = loop_.now();
    std::vector<RangeId> due;
    for (const auto& [at, range] : deadlines_) {
      if (at > now) break;
      due.push_back(range);
    }
    for (RangeId range : due) {
      if (Replica* replica = store_.ranges().find(range)) replica->step(consensus::TimeReached{});
    }
    // The end of this loop iteration does the rest and re-arms the timer. A log write here would split the iteration's
    // batch in two.
  });
}

void ReplicaDriver::on_log_durable(LogPosition position) {
  std::vector<Replica*> waiting = std::exchange(awaiting_log_, {});
  std::ranges::sort(waiting, {}, &Replica::range);
  for (const Replica* replica : waiting) {
    KeyspaceMetrics& counts = keyspace_counters_for_range(replica->range());
    if (std::exchange(counts.last_sync, position) != position) ++counts.syncs;
  }
  // Read the durable position anew for each replica, because a replica's reaction may advance it.
  for (Replica* replica : waiting) replica->log_driver().acknowledge_durable_writes(store_.storage().log().durable());
  store_.storage().run_tasks_awaiting_durability(position);
  // If records wait, the next log write begins before this turn ends, so the gathered writes have to join it now.
  // Otherwise the entries that this node gets as a follower could keep the log busy, and its own ranges silent, for
  // ever.
  const bool stays_busy = store_.storage().log().end() > position;
  for (const RangeId range : std::exchange(gathering_, {})) {
    Replica* replica = store_.ranges().find(range);
    if (replica == nullptr) continue;
    schedule_replica(*replica);
    if (stays_busy) replica->end_turn(/*gather=*/false);
  }
}

void ReplicaDriver::maintain_indexes(RangeId range, bool with_full_pass) {
  coordination_.index_maintenance().schedule_index_updates(range, with_full_pass);
}

void ReplicaDriver::schedule_feed_publishing(RangeId range, bool maintains_stream) {
  coordination_.index_maintenance().schedule_feed_publishing(range, maintains_stream);
}

void ReplicaDriver::wake_replicas_with_range_changes() {
  for (const RangeId range : node_.directory.with_orders()) {
    if (Replica* replica = store_.ranges().find(range)) schedule_replica(*replica);
  }
}

// Passes the range's pending move, split or merge to the replica, and reports its completion to the system range.
void ReplicaDriver::advance_and_report_range_change(Replica& replica) {
  if (!node_.directory_loaded || !node_.directory.with_orders().contains(replica.range())) return;
  const sharding::RangeDescriptor row = *node_.directory.find_range(replica.range());
  if (replica.convergent() && !store_.ranges().is_listed_in_descriptor(replica, row)) return;
  // A recovery first decides which of the surviving replicas may stay, and relies on the bounds that they have
  // reported.
  const bool changes_report = !row.joining.empty() || row.order.kind == sharding::RangeOrder::Kind::kSplit;
  if (changes_report && has_unrecorded_lost_nodes(node_.identity.given_up, node_.directory)) return;
  replica.pursue(row);
  const std::pair order(row.id, row.serial);
  const bool carried_out =
      replica.convergent() ? store_.convergent().has_copied_data_for_move(row) : replica.has_carried_out(row);
  if (!carried_out || awaits_new_voters(replica, row, node_.directory) || !told_.insert(order).second) return;
  const Request done{.kind = Request::Kind::kCarriedOut,
                     .range = row.id,
                     .node = node_.identity.node,
                     .serial = row.serial,
                     .position = replica.tablet().applied()};
  routing_.router().send_command_to_leader(
      kRequestCommand, kSystemRange,
      [this, order](std::string_view) { loop_.run_after(kTellAgainAfter, [this, order] { told_.erase(order); }); },
      done.encode());
}

// Visits the ranges round-robin, so that one with many expired keys does not starve the others.
void ReplicaDriver::expire_keys() {
  size_t left = kKeysPerTurn;
  bool more = false;
  for (Replica* replica : store_.ranges().replicas_to_tick(expired_last_)) {
    if (left < kKeysAtOnce) break;
    if (!replica->expire_due(kKeysAtOnce)) continue;
    more = true;
    left -= kKeysAtOnce;
    expired_last_ = replica->range();
  }
  if (!more || std::exchange(expiring_, true)) return;
  loop_.run_after(kNextTurn, [this] {
    expiring_ = false;
    expire_keys();
  });
}

void ReplicaDriver::unregister_replica(Replica& replica) {
  std::erase(awaiting_log_, &replica);
  read_rounds_.forget(replica.range());
  if (const auto known = deadline_of_.extract(replica.range())) deadlines_.erase({known.mapped(), replica.range()});
  ++status_changes_;
}

// ---- what replicas ask for ----

Instant ReplicaDriver::leases_void_until(bool for_reads) const {
  if (for_reads && !node_.options.failures.lease_reads && !CAIRN_PLANTED("lease-reads-setting-ignored"))
    return kNever - 1;
  return CAIRN_PLANTED("lease-survives-clock-jump") ? 0 : loop_.leases_void_until(node_.options.link.promise);
}

ReplicaAdmission& ReplicaDriver::admission() { return admission_; }

ConvergentRowSteps& ReplicaDriver::row_steps() { return store_.convergent().row_steps(); }

void ReplicaDriver::snapshot_replica_at_marker(Replica& replica, uint64_t cut) {
  coordination_.cut_images().snapshot_replica_at_marker(replica, cut);
}

void ReplicaDriver::block_writes_if_metadata_lags(Replica& replica, LogIndex system_index) {
  coordination_.system_rows().import_watch().block_writes_if_metadata_lags(replica, system_index);
}

void ReplicaDriver::apply_range_split(Replica& replica, const sharding::RangeDescriptor& order,
                                      const storage::AppliedPosition& at) {
  store_.splits_and_merges().split_local_replica(replica, order, at);
}

// The rest of the node hears of a change in a later turn, but the very next write may already depend on it.
void ReplicaDriver::applied(Replica& /*system*/, std::string_view operations) {
  host_.system_applied(operations);
  find_unconfirmed_keyspaces();
}

// Such a message is dropped, and the consensus core repeats it. Writes that need the standby wait meanwhile.
bool ReplicaDriver::would_overtake_metadata(NodeId to, RangeId range, const consensus::Message& message) const {
  const auto* append = std::get_if<consensus::AppendRequest>(&message);
  if (append == nullptr || append->entries.empty() || range == kSystemRange) return false;
  const Replica* replica = store_.ranges().find(range);
  if (replica == nullptr) return false;
  const auto withholds = [&](const ZoneByKeyspace& standbys) {
    return must_withhold_data(standbys, node_.directory, replica->keyspace(), node_.identity.node, to);
  };
  // A new leader may have inherited writes from behind a switch that its own node has not applied yet.
  if (is_unconfirmed(replica->retention().import)) return withholds(standby_zones_by_keyspace(node_.directory));
  return !unconfirmed_.empty() && withholds(unconfirmed_);
}

void ReplicaDriver::send_consensus_message(NodeId to, RangeId range, ReplicaId from, ReplicaId to_replica,
                                           const consensus::Message& message) {
  if (admission_.should_skip_append_to_full_disk(range, to, message)) return;
  if (would_overtake_metadata(to, range, message)) return;
  if (to_replica.value == 0) to_replica = store_.ranges().destination_replica_id(range, to, message);
  if (to_replica.value == 0) return;
  if (TracedEntries& traced = loop_.traces().entries(); traced.any()) [[unlikely]] {
    for (const TracedEntry& entry : traced.record_outgoing_message(range, to, message))
      sender_.send(to, TracedEntryFrame{entry.trace, entry.range, entry.term, entry.index}.encode());
  }
  std::string frame;
  ConsensusFrame::encode_header(frame, range, from, to_replica);
  consensus::encode_message(frame, message);
  ++keyspace_counters_for_range(range).messages;
  sender_.send(to, std::move(frame));
}

void ReplicaDriver::schedule_snapshot_transfer(Replica& replica, const consensus::NeedSnapshot& need) {
  // Deferred, because the consensus state machine is in the middle of a step.
  loop_.run_later([this, range = replica.range(), need] {
    if (Replica* replica = store_.ranges().find(range)) store_.snapshots().want(*replica, need);
  });
}

void ReplicaDriver::status_changed(Replica& replica) {
  ++status_changes_;
  store_.ranges().stir();
  routing_.router().record_leader_and_retry_forwards(replica);
}

void ReplicaDriver::log_consensus_event(Replica& replica, const consensus::Event& event) {
  using Kind = consensus::Event::Kind;
  ++status_changes_;
  const auto note = [&](LogLevel level, std::string_view text) { loop_.note(level, replica.range(), text); };
  const uint64_t term = event.term.value, node = event.node.value;
  const std::string because = event.detail.empty() ? "" : ": " + event.detail;
  switch (event.kind) {
    case Kind::kBecameLeader: return note(LogLevel::kInfo, fmt::format("leader of term {}", term));
    case Kind::kSteppedDown: return note(LogLevel::kInfo, fmt::format("stepped down in term {}{}", term, because));
    case Kind::kSuspect:
      return note(
          LogLevel::kError,
          fmt::format(
              "the log of this replica is corrupt{}{}. It neither votes nor serves until its leader has rebuilt it",
              event.detail.empty() ? "" : ": ", event.detail));
    case Kind::kFollowerSuspect:
      return note(
          LogLevel::kError,
          fmt::format("the replica of node {} is excluded from quorums until it is rebuilt: {}", node, event.detail));
    case Kind::kFollowerReadmitted:
      return note(LogLevel::kInfo, fmt::format("node {} is repaired and counts toward quorums again", node));
    case Kind::kDamaged:
      return note(LogLevel::kError, "replica is corrupt; it serves nothing until its leader has sent a snapshot");
    case Kind::kMended: return note(LogLevel::kInfo, "replica is repaired");
    case Kind::kPhase:
      return note(LogLevel::kDebug, fmt::format("term {}, index {}: {}", term, event.index.value, event.detail));
    case Kind::kConfigurationChanged:
      return note(LogLevel::kInfo, describe_voters_and_learners(replica.core().configuration()));
    case Kind::kTransferStarted: return note(LogLevel::kInfo, fmt::format("leadership transfer to node {}", node));
    case Kind::kTransferFailed:
      return note(LogLevel::kInfo, fmt::format("leadership transfer to node {} has failed{}", node, because));
    default: return;
  }
}

void ReplicaDriver::schedule_replica_repair(Replica& replica, const Error& error) {
  // Only the tablet is corrupt and the log is intact, so a snapshot can repair the replica.
  loop_.run_later([this, range = replica.range(), error] { store_.repairs().mark_replica_corrupt(range, error); });
}

}  // namespace cairn::server
