// The log and the tablets of a shard: how they are opened, and how they follow changed settings.
#include <fmt/format.h>

#include "server/cluster/shard/shard.h"
#include "server/commands/rows/row_class.h"
#include "server/commands/rows/row_format.h"
#include "server/replica/replica.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {
constexpr uint64_t kExpiredGraceMs = 60'000;  // leaders delete what has expired within seconds
}  // namespace

Result<void> Shard::create_folders() {
  for (const std::string& dir : {paths_.log, paths_.manifest, paths_.sstables, paths_.snapshots}) {
    CAIRN_TRY_VOID(env_.fs->create_dirs(dir));
  }
  return {};
}

Result<void> Shard::open() {
  storage::LogRecovery recovery;
  storage::SharedLog::Environment log_env;
  log_env.fs = env_.fs;
  log_env.writer = &disk_watch_;
  log_env.background = env_.background;
  log_env.loop = env_.loop;
  log_env.clock = env_.clock;
  log_env.on_durable = [this](LogPosition position) {
    if (!stopped_) on_log_durable(position);
  };
  log_env.on_fatal = [this](const Error& error) { env_.fatal(error); };
  log_env.make_room = [this] { return host_.use_reserve(); };
  log_env.on_quiet = [this](const std::vector<RangeId>& ranges) { purge_.flush_in_turn(ranges); };
  CAIRN_TRY(log_, storage::SharedLog::open(log_env, paths_.log, node_.options.log, &recovery));
  repairs_.log_damaged = recovery.set_aside;
  if (recovery.suspect) {
    note(LogLevel::kError,
         fmt::format("the log is damaged below what was acknowledged: {}. It is kept in {}/{}, and the replicas of "
                     "this node are filled again by the leaders of their ranges",
                     recovery.damage, paths_.log, storage::kDamagedSegments));
  } else if (recovery.torn_tail) {
    note(LogLevel::kInfo,
         "the last write to the log is incomplete: cut off. A leader that has heard it acknowledged "
         "will say so, and send it again");
  }

  storage::TabletStore::Environment store_env;
  store_env.fs = env_.fs;
  store_env.background = env_.background;
  store_env.loop = env_.loop;
  store_env.clock = env_.clock;
  store_env.reader = env_.reader;
  store_env.cached_reader = env_.cached_reader;
  store_env.wait_log_durable = [this](RangeId, LogIndex, Task when_durable) {
    when_log_durable(std::move(when_durable));
  };
  store_env.on_no_space = [this] { return host_.use_reserve(); };
  store_env.on_flushed = [this](RangeId range) {
    if (stopped_) return;
    if (Replica* replica = find_replica(range)) {
      replica->compact_log(false);
      touch(*replica);  // an order may wait for it
    }
    resume_writes();
  };
  store_env.on_corruption = [this](RangeId range, const Error& error) { repairs_.tablet_damaged(range, error); };
  store_env.on_fatal = [this](const Error& error) { env_.fatal(error); };
  store_env.on_missing = [this](RangeId range, const std::string& path, const Result<void>& rewritten) {
    const std::string outcome = rewritten ? "The node still had it open, and has written it again"
                                          : "Do not stop this node: it still has the file open, and tries to write it "
                                            "again. That has failed: " +
                                                to_string(rewritten.error());
    note(LogLevel::kError, fmt::format("range {}: the SSTable {} is missing. {}", range.value, path, outcome));
  };
  storage::TabletStoreOptions store = node_.options.store;
  store.expiry = &row_expiry;
  store.expired_grace_ms = kExpiredGraceMs;
  store.classify = &classify_row;
  CAIRN_TRY(store_, storage::TabletStore::open(store_env, paths_.manifest, paths_.sstables, paths_.snapshots, store));
  return ranges_.recover(recovery);
}

void Shard::options_changed() {
  router_.set_wait_for_leader(node_.options.wait_for_leader);
  if (!store_) return;
  follow_keyspace();
  store_->set_scrub_rate(node_.options.store.scrub_bytes_per_second);
  store_->set_delete_rate(node_.options.store.delete_bytes_per_second);
}

void Shard::directory_changed() {
  router_.hub().cluster_clients.set_map(node_.directory.slot_map().version);
  ranges_.stir();
  shared_rows_.follow_directory();
  follow_keyspace();
  if (node_.directory_loaded) {
    for (const auto& [id, replica] : ranges_.all()) follow_durability(*replica);
  }
  if (node_.directory_loaded && keyspaces_ != node_.directory.keyspaces()) {
    const bool first = std::exchange(keyspaces_, node_.directory.keyspaces()).empty();
    // A node that starts again has only the flushed rows until it hears a leader, and its site may be cut off.
    if (Replica* system = find_replica(kSystemRange); system != nullptr && !first) system->tablet().flush();
  }
  ranges_.reconcile();
  orders_.tick();
}

void Shard::follow_keyspace() {
  const storage::StrategyKind wanted = node_.compaction_strategy();
  storage::Tablet* system = store_->find(kSystemRange);
  if (store_->strategy() != wanted) store_->set_strategy(wanted);
  if (system != nullptr && system->stats().strategy != node_.options.store.strategy) {
    system->set_strategy(node_.options.store.strategy);
  }
  if (store_->compression() != node_.compression()) store_->set_compression(node_.compression());
  if (system != nullptr) system->set_compression(node_.options.store.compression);
  if (node_.directory.keyspaces().size() == 1) return;
  for (const auto& [id, replica] : ranges_.all()) {
    if (!is_default(replica->keyspace())) follow_keyspace(*replica);
  }
}

void Shard::follow_durability(Replica& replica) {
  if (replica.range() != kSystemRange && !replica.convergent()) replica.set_gate(node_.gate(replica.keyspace()));
}

// The store itself has the choices of `default`.
void Shard::follow_keyspace(Replica& replica) {
  replica.tablet().set_strategy(node_.compaction_strategy(replica.keyspace()));
  replica.tablet().set_compression(node_.compression(replica.keyspace()));
}

}  // namespace cairn::server
