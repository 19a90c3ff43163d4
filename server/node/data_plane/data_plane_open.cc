// The log and the tablets of a node: how they are opened, and how they follow changed settings.
#include <fmt/format.h>

#include "server/cluster/state/retention_rules.h"
#include "server/commands/rows/row_class.h"
#include "server/commands/rows/row_families.h"
#include "server/commands/rows/row_format.h"
#include "server/node/data_plane/data_plane.h"
#include "server/replica/replica.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {
constexpr uint64_t kExpiredGraceMs = 60'000;  // leaders delete what has expired within seconds
}  // namespace

Result<void> DataPlane::open() {
  const StoragePaths& paths = storage_.paths();
  storage::LogRecovery recovery;
  storage::SharedLog::Environment log_env;
  log_env.fs = env_.fs;
  log_env.writer = &timed_writer_;
  log_env.background = env_.background;
  log_env.loop = env_.loop;
  log_env.clock = env_.clock;
  log_env.on_durable = [this](LogPosition position) {
    if (!loop_.stopped()) driver_.on_log_durable(position);
  };
  log_env.on_fatal = [this](const Error& error) { env_.fatal(error); };
  log_env.make_room = [this] { return host_.make_room(); };
  log_env.claim = [this](uint64_t bytes, storage::DiskUse use) { return host_.claim_disk(bytes, use); };
  log_env.on_quiet = [this](const std::vector<RangeId>& ranges) { log_truncation_.flush_in_turn(ranges); };
  CAIRN_TRY(auto recovered, storage::SharedLog::open(log_env, paths.log, node_.options.log, &recovery));
  storage_.adopt(std::move(recovered));
  repairs_.log_damaged = recovery.set_aside;
  if (recovery.suspect) {
    loop_.note(
        LogLevel::kError,
        fmt::format("the log is damaged below what was acknowledged: {}. It is kept in {}/{}, and the replicas of "
                    "this node are filled again by the leaders of their ranges",
                    recovery.damage, paths.log, storage::kDamagedSegments));
  } else if (recovery.torn_tail) {
    loop_.note(LogLevel::kInfo,
               "the last write to the log is incomplete: cut off. A leader that has heard it acknowledged "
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
      replica->compact_log(false);
      driver_.touch(*replica);  // an order may wait for it
    }
    admission_.resume();
  };
  store_env.on_corruption = [this](RangeId range, const Error& error) { repairs_.tablet_damaged(range, error); };
  store_env.on_fatal = [this](const Error& error) { env_.fatal(error); };
  store_env.on_missing = [this](RangeId range, const std::string& path, const Result<void>& rewritten) {
    const std::string outcome = rewritten ? "The node still had it open, and has written it again"
                                          : "Do not stop this node: it still has the file open, and tries to write it "
                                            "again. That has failed: " +
                                                to_string(rewritten.error());
    loop_.note(LogLevel::kError, range, fmt::format("the SSTable {} is missing. {}", path, outcome));
  };
  storage::TabletStoreOptions options = node_.options.store;
  options.open_tables_max = node_.options.open_tables_at_start;
  options.expiry = &row_expiry;
  options.expired_grace_ms = kExpiredGraceMs;
  options.classify = &classify_row;
  options.has_weight = &row_has_weight;
  options.families = row_families();
  options.keeps_expired = true;  // until follow_times()
  CAIRN_TRY(auto opened,
            storage::TabletStore::open(store_env, paths.manifest, paths.sstables, paths.snapshots, options));
  storage_.adopt(std::move(opened));
  return ranges_.recover(recovery);
}

void DataPlane::options_changed() {
  if (!storage_.is_open()) return;
  follow_keyspaces();
  store().set_scrub_rate(node_.options.store.scrub_bytes_per_second);
  store().set_delete_rate(node_.options.store.delete_bytes_per_second);
}

void DataPlane::directory_changed() {
  follow_slot_map();
  ranges_.stir();
  range_router_.outdate_logs();
  const auto imports = hub_.keyspaces.imports;
  system_rows_.follow_directory();
  follow_keyspaces();
  size_limits().follow_directory();
  if (!hub_.keyspaces.imports.empty()) system_rows_.import_watch().confirm_leaders();
  if (node_.directory_loaded) {
    for (const auto& [id, replica] : ranges_.all()) follow_durability(*replica);
  }
  if (node_.directory_loaded && keyspaces_ != node_.directory.keyspaces()) {
    const bool first = std::exchange(keyspaces_, node_.directory.keyspaces()).empty();
    // A node that starts again has only the flushed rows until it hears a leader, and its site may be cut off.
    if (Replica* system = ranges_.find(kSystemRange); system != nullptr && !first) system->tablet().flush();
  }
  // After a start it must know at once that compactions keep what has expired.
  if (Replica* system = ranges_.find(kSystemRange); system != nullptr && imports != hub_.keyspaces.imports)
    system->tablet().flush();
  ranges_.reconcile();
  driver_.touch_those_with_orders();
}

void DataPlane::follow_slot_map() {
  const Directory& directory = node_.directory;
  hub_.cluster_clients.set_map(directory.slot_map().version);
  const auto self = directory.nodes().find(node_.identity.node);
  if (self != directory.nodes().end()) hub_.cluster_clients.set_guessing(self->second.guesses_cluster_clients());
  if (!node_.directory_loaded || directory.whole() || !directory.range_map().covers({})) return;
  Listeners::Slots own;
  for (const sharding::RangeMap::Span& span : directory.range_map().spans({})) {
    if (directory.other_owner({{}, static_cast<uint16_t>(span.first_slot)}, node_.identity.node) != nullptr) continue;
    for (size_t slot = span.first_slot; slot <= span.last_slot; ++slot) own[slot] = true;
  }
  for (const sharding::LentSlot& lent : directory.slot_map().lent) {
    if (lent.borrower == node_.identity.node) own[lent.slot] = true;
  }
  hub_.listeners.set_slots(own);
}

void DataPlane::follow_keyspaces() {
  for (const auto& [id, replica] : ranges_.all()) follow_times(*replica);  // first: a new strategy picks at once
  const storage::StrategyKind wanted = node_.compaction_strategy();
  storage::Tablet* system = store().find(kSystemRange);
  if (store().strategy() != wanted) store().set_strategy(wanted);
  if (system != nullptr && system->stats().strategy != node_.options.store.strategy) {
    system->set_strategy(node_.options.store.strategy);
  }
  if (store().compression() != node_.compression()) store().set_compression(node_.compression());
  if (system != nullptr) system->set_compression(node_.options.store.compression);
  if (node_.directory.keyspaces().size() == 1) return;
  for (const auto& [id, replica] : ranges_.all()) {
    if (!is_default(replica->keyspace())) follow_keyspace(*replica);
  }
}

void DataPlane::follow_durability(Replica& replica) {
  if (replica.range() != kSystemRange && !replica.convergent()) replica.set_gate(node_.gate(replica.keyspace()));
}

void DataPlane::follow_times(Replica& replica) {
  if (replica.range() == kSystemRange) return replica.tablet().keep_expired(false);
  const uint64_t import = system_rows_.import_watch().import_for(replica);
  replica.tablet().keep_expired(import != 0 || !node_.directory_loaded);
  const KeyspaceRecord& record = node_.directory.keyspace(replica.keyspace());
  replica.set_retention({record.retention_ms, import, replica.retention().cache});
  replica.tablet().set_windows(windows_of(replica.keyspace(), record));
}

// The store itself has the choices of `default`.
void DataPlane::follow_keyspace(Replica& replica) {
  replica.tablet().set_strategy(node_.compaction_strategy(replica.keyspace()));
  replica.tablet().set_compression(node_.compression(replica.keyspace()));
}

}  // namespace cairn::server
