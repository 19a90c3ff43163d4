#include "server/ranges/range_store.h"

#include <fmt/format.h>

#include "server/cluster/state/key_move.h"
#include "server/cluster/state/node_state.h"
#include "server/cluster/state/retention_rules.h"
#include "server/commands/rows/feed.h"
#include "server/commands/rows/row_class.h"
#include "server/commands/rows/row_families.h"
#include "server/commands/rows/row_format.h"
#include "server/ranges/retained_copies.h"
#include "server/replica/commit/change_log.h"
#include "server/replica/replica.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {
// Compactions drop expired rows only after this time. Leaders normally delete them within seconds.
constexpr uint64_t kExpiredGraceMs = 60'000;
}  // namespace

Result<void> RangeStore::open(storage::DurableWriter& writer) {
  const StoragePaths& paths = storage_.paths();
  storage::LogRecovery recovery;
  storage::SharedLog::Environment log_env;
  log_env.fs = env_.fs;
  log_env.writer = &writer;
  log_env.background = env_.background;
  log_env.loop = env_.loop;
  log_env.clock = env_.clock;
  log_env.on_durable = [this](LogPosition position) {
    if (!loop_.stopped()) host_.log_durable(position);
  };
  log_env.on_fatal = [this](const Error& error) { env_.fatal(error); };
  log_env.make_room = [this] { return node_host_.make_room(); };
  log_env.claim = [this](uint64_t bytes, storage::DiskUse use) { return node_host_.claim_disk(bytes, use); };
  log_env.on_quiet = [this](const std::vector<RangeId>& ranges) { log_truncation_.flush_in_turn(ranges); };
  log_env.inventory = paths.inventory;
  log_env.opened_before = node_.identity.node.value != 0;  // A node opens its log before it joins a cluster.
  // A node that an older cluster turns away must be able to start with that cluster's version.
  log_env.may_stamp = [this] { return node_.is_member(); };
  CAIRN_TRY(auto recovered, storage::SharedLog::open(log_env, paths.log, node_.options.log, &recovery));
  storage_.set_shared_log(std::move(recovered));
  repairs_.log_damaged = recovery.set_aside;
  repairs_.log_uncertain = recovery.uncertain;
  if (recovery.inventory_missing) {
    loop_.note(LogLevel::kInfo, fmt::format("{} was missing or corrupt, and is written again. That is normal at the "
                                            "first start after an upgrade",
                                            paths.inventory));
  }
  if (recovery.suspect) {
    loop_.note(LogLevel::kError, fmt::format("the log is corrupt below what was acknowledged: {}. It is kept in {}/{}, "
                                             "and the replicas of this node are rebuilt by the leaders of their ranges",
                                             recovery.damage, paths.log, storage::kDamagedSegments));
  } else if (recovery.uncertain) {
    loop_.note(LogLevel::kError,
               fmt::format("the last writes to the log may have been acknowledged, and are lost: {}. The replicas of "
                           "this node count toward quorums again once all other replicas of their ranges have answered",
                           recovery.damage.empty() ? "an earlier start found them damaged" : recovery.damage));
  } else if (recovery.torn_tail) {
    loop_.note(LogLevel::kInfo,
               "the last write to the log is incomplete, and was truncated. A leader that has heard it acknowledged "
               "will say so, and send it again");
  }

  storage::TabletStore::Environment store_env;
  store_env.fs = env_.fs;
  store_env.background = env_.background;
  store_env.loop = env_.loop;
  store_env.clock = env_.clock;
  store_env.reader = env_.reader;
  store_env.direct_reader = env_.direct_reader;
  store_env.cached_reader = env_.cached_reader;
  store_env.wait_log_durable = [this](RangeId, LogIndex, Task task) { storage_.when_log_durable(std::move(task)); };
  store_env.on_no_space = log_env.make_room;
  store_env.claim = log_env.claim;
  store_env.on_flushed = [this](RangeId range) {
    if (loop_.stopped()) return;
    if (Replica* replica = ranges_.find(range)) {
      replica->log_compactor().discard_unneeded_entries();
      replica_host_.schedule_replica(*replica);  // A split or merge may be waiting for this flush.
    }
    host_.tablet_flushed();
  };
  store_env.on_corruption = [this](RangeId range, const Error& error) { repairs_.mark_replica_corrupt(range, error); };
  store_env.on_fatal = [this](const Error& error) { env_.fatal(error); };
  store_env.on_missing = [this](RangeId range, const std::string& path, const Result<void>& rewritten) {
    const std::string outcome = rewritten ? "The node still had it open, and has written it again"
                                          : "Do not stop this node: it still has the file open, and tries to write it "
                                            "again. That has failed: " +
                                                to_string(rewritten.error());
    loop_.note(LogLevel::kError, range, fmt::format("the SSTable {} is missing. {}", path, outcome));
  };
  store_env.on_unread_filter = [this](RangeId range, const Error& error) {
    loop_.note(LogLevel::kWarn, range,
               "the filter of an SSTable cannot be read, so absent keys cost reads until a later try succeeds: " +
                   to_string(error));
  };
  store_env.on_damaged_manifest = [this](const Error& error) { loop_.note(LogLevel::kError, to_string(error)); };
  storage::TabletStoreOptions options = node_.options.store;
  options.open_tables_max = node_.options.open_tables_at_start;
  options.expiry = &row_expiry;
  options.expired_grace_ms = kExpiredGraceMs;
  options.classify = &classify_row_for_key_stats;
  options.has_weight = &is_counted_in_size_limit;
  options.families = row_family_classifiers();
  // This is the safe default until apply_retention_and_windows() has applied the keyspace's settings.
  options.keeps_expired = true;
  CAIRN_TRY(auto opened,
            storage::TabletStore::open(store_env, paths.manifest, paths.sstables, paths.snapshots, options));
  storage_.set_tablet_store(std::move(opened));
  return ranges_.recover_all_replicas(recovery);
}

void RangeStore::tick(Instant now) {
  ranges_.reconcile_and_refresh_tick_set();
  snapshots_.tick(now);
  convergent_.tick(now);
  storage::SharedLog& log = storage_.log();
  // Once the disk reserve for deletions is used up, the log keeps nothing for followers that lag.
  const uint64_t budget = node_.full.deletions == DeletionRoom::kLeft ? node_.options.log_budget_bytes : 0;
  const uint64_t room = node_host_.room_without(0);
  log_truncation_.flush_tablets_pinning_log(log.pinning_groups(budget));
  log_truncation_.truncate_follower_logs(log.pinning_groups(room));
  const std::vector<RangeId> pinning = log.pinning_groups(std::min(budget, room));
  log_truncation_.truncate_corrupt_logs(repairs_.ranges_awaiting_repair(), pinning, node_, now);
  if (log_truncation_.rewrite_entries_pinning_log(pinning, now)) log.flush();
  if (!log.has_room()) log.flush();  // Makes the log check for free space again.
}

void RangeStore::stop_all_replicas() {
  convergent_.stop();
  for (const auto& [range, replica] : ranges_.all()) replica->abandon();
}

// ---- peers ----

void RangeStore::notify_replicas_of_liveness(NodeId peer, bool newly_connected) {
  ranges_.stir();
  convergent_.on_peer_liveness_changed(peer, newly_connected);
  ranges_.retained_copies().on_quorums_changed();
  for (const auto& [range, replica] : ranges_.all()) replica->step(consensus::LivenessChanged{peer});
}

// Replicas need no notification, because consensus resends what is not acknowledged. For causes other than kUnsent,
// RangeRouter::cancel_work_with_lost_peer() notifies the eventually consistent ranges, in order with the commands that
// it reroutes.
void RangeStore::on_peer_connection_lost(const PeerLoss& loss) {
  const bool unsent = loss.cause == PeerLoss::Cause::kUnsent;
  // Dials of a dead peer fail several times a second. Its transfers were stopped once, when it became unreachable.
  if (loss.bulk && (!unsent || node_.peer(loss.peer).reachable)) snapshots_.peer_lost(loss.peer);
  if (unsent && loss.concerns_commands()) convergent_.fail_requests_to_peer(loss.peer);
}

// ---- replicas ----

void RangeStore::apply_settings_to_new_replica(Replica& replica) {
  apply_retention_and_windows(replica);
  if (!is_default(replica.keyspace())) apply_strategy_and_compression(replica);
  apply_durability(replica);
  apply_key_move(replica);
}

void RangeStore::drop_state_of_removed_replica(RangeId range) {
  repairs_.drop_repair_state(range);
  convergent_.remove_local_replica(range);
}

void RangeStore::on_snapshot_installed(const Replica& replica) {
  loop_.note(LogLevel::kInfo, replica.range(), fmt::format("snapshot installed up to {}", replica.applied().value));
  if (repairs_.finish_requested_repair(replica.range())) repairs_.increment_repair_counters(replica.range());
  if (replica.range() == kSystemRange) node_host_.system_replaced();
}

void RangeStore::destroy_replica_for_rebuild(RangeId range) {
  if (ranges_.find(range)->applier().changes_tablet()) return;
  repairs_.increment_repair_counters(range);
  ranges_.destroy(range);
}

// ---- settings ----

void RangeStore::reconcile_with_directory() {
  ranges_.stir();
  if (node_.directory_loaded) {
    for (const auto& [id, replica] : ranges_.all()) {
      apply_durability(*replica);
      apply_key_move(*replica);
    }
  }
  if (node_.directory_loaded && keyspaces_ != node_.directory.keyspaces()) {
    const bool first = std::exchange(keyspaces_, node_.directory.keyspaces()).empty();
    // Persist the directory. A restarted node has only the flushed rows until it reaches a leader, and its site may be
    // partitioned.
    if (!first) flush_system_range();
  }
  ranges_.reconcile_with_directory();
}

void RangeStore::flush_system_range() {
  if (Replica* system = ranges_.find(kSystemRange)) system->tablet().flush();
}

void RangeStore::apply_changed_options() {
  if (!storage_.is_open()) return;
  apply_keyspace_settings();
  storage_.store().set_scrub_rate(node_.options.store.scrub_bytes_per_second);
  storage_.store().set_delete_rate(node_.options.store.delete_bytes_per_second);
}

void RangeStore::apply_keyspace_settings() {
  // Set the time windows first, because a new strategy picks a compaction at once.
  for (const auto& [id, replica] : ranges_.all()) apply_retention_and_windows(*replica);
  const storage::StrategyKind wanted = node_.compaction_strategy();
  storage::Tablet* system = storage_.store().find(kSystemRange);
  if (storage_.store().strategy() != wanted) storage_.store().set_strategy(wanted);
  if (system != nullptr && system->stats().strategy != node_.options.store.strategy) {
    system->set_strategy(node_.options.store.strategy);
  }
  if (storage_.store().compression() != node_.compression()) storage_.store().set_compression(node_.compression());
  if (system != nullptr) system->set_compression(node_.options.store.compression);
  if (node_.directory.keyspaces().size() == 1) return;
  for (const auto& [id, replica] : ranges_.all()) {
    if (!is_default(replica->keyspace())) apply_strategy_and_compression(*replica);
  }
}

void RangeStore::apply_durability(Replica& replica) {
  if (replica.range() != kSystemRange && !replica.convergent()) replica.set_gate(node_.gate(replica.keyspace()));
}

void RangeStore::apply_key_move(Replica& replica) {
  const std::optional<KeyMove>& move = node_.directory.key_moves().running;
  const ChangeLog* log = replica.applier().change_log();
  if (!move || move->stage >= KeyMove::Stage::kOpening || move->source != replica.keyspace() ||
      replica.range() == kSystemRange) {
    if (log != nullptr) replica.applier().set_change_log(nullptr);
    return;
  }
  if (log != nullptr && log->move() == move->serial) return;
  std::shared_ptr<ChangeLogMemory> memory = change_log_memory_.lock();
  if (!memory) {
    const uint64_t bytes_max = std::min(node_.options.change_log_bytes, node_.memory->total() / 8);
    change_log_memory_ = memory = std::make_shared<ChangeLogMemory>(*node_.memory, bytes_max);
  }
  replica.applier().set_change_log(std::make_shared<ChangeLog>(move->serial, move->prefixes, std::move(memory)));
}

void RangeStore::apply_retention_and_windows(Replica& replica) {
  if (replica.range() == kSystemRange) return replica.tablet().keep_expired(false);
  const uint64_t import = host_.accepted_import_id(replica);
  // With a feed, DueKeys::keep_expired_rows_for_feed() decides again at the next entry.
  replica.tablet().keep_expired(import != 0 || !node_.directory_loaded || Feed::decode(replica.shape().feed).is_on());
  const KeyspaceRecord& record = node_.directory.keyspace(replica.keyspace());
  const storage::TimeWindows windows = compaction_time_windows_of(replica.keyspace(), record);
  // A node's own choice of strategy does not count, because all replicas have to drop the keys that nobody deletes.
  const bool groups_keys =
      record.strategy == storage::StrategyKind::kTwcs && !windows.blocks_only && !replica.convergent();
  const uint64_t window_ms = windows.window_ms != 0 ? windows.window_ms : node_.options.store.compaction.twcs.window_ms;
  replica.set_retention({record.retention_ms, import, replica.retention().cache, groups_keys ? window_ms : 0});
  replica.tablet().set_windows(windows);
}

// Applies the keyspace's storage settings. Without them, a tablet uses those of the keyspace `default`.
void RangeStore::apply_strategy_and_compression(Replica& replica) {
  replica.tablet().set_strategy(node_.compaction_strategy(replica.keyspace()));
  replica.tablet().set_compression(node_.compression(replica.keyspace()));
}

}  // namespace cairn::server
