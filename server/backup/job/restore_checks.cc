// The stages in which a restore checks the backup and the cluster, before it changes anything.
#include "server/backup/job/restoration.h"
#include "server/backup/job/restore_prefixes.h"
#include "server/backup/job/restore_room.h"
#include "server/commands/databases.h"
#include "server/commands/dump/load_marks.h"
#include "server/commands/import.h"

namespace cairn::server::backup {
namespace {

std::vector<uint64_t> numbers_of_existing_keyspaces(const RestoredNames& names, const Directory& live) {
  std::vector<uint64_t> numbers;
  for (const auto& [saved, name] : names) {
    if (const auto id = live.keyspace_named(name)) numbers.push_back(live.keyspace(*id).number);
  }
  return numbers;
}

class RestoreChecks : Restoration {
 public:
  using Restoration::Restoration;

  Result<CatalogEdit> step() {
    CAIRN_TRY_VOID(load_metadata());
    return backup_task_.job.stage == BackupJob::Stage::kOpen ? check() : measure();
  }

 private:
  Result<void> check_empty(KeyspaceId saved, KeyspaceId live) {
    if (consensus::is_convergent(live) && !consensus::is_convergent(saved))
      return restore_rejected_error(
          "the keyspace {} of the cluster is eventually consistent, and that of the backup is not", name_of(saved));
    CAIRN_TRY(const auto databases, databases_of(saved));
    for (const auto& [from, database] : databases) {
      if (replaces(live, database)) continue;
      CAIRN_TRY(const std::string size, client_.send_and_await_reply(database, {"DBSIZE"}));
      CAIRN_TRY_VOID(transfer::flatten_reply(size));
      if (size == ":0\r\n") continue;
      return restore_rejected_error("the keyspace {} (database {}) has keys. {}, or restore with --keyspace and --as",
                                    name_of(saved), database, order_.replace ? "Empty it" : "Give --replace");
    }
    return {};
  }

  Result<void> check_indexes(KeyspaceId saved, KeyspaceId live) const {
    for (const IndexRecord::Index& index : saved_.indexes(saved).record.indexes) {
      const IndexRecord::Index* present = live_.indexes(live).record.find(index.definition.name);
      if (present == nullptr) continue;
      search::Definition wanted = index.definition, there = present->definition;
      // These options change no answer, and an index in one of the first formats does not have them.
      wanted.clear_inert_options();
      there.clear_inert_options();
      wanted.id = present->definition.id;
      wanted.folding = present->definition.folding;
      if (wanted != there)
        return restore_rejected_error("the keyspace {} has another index {}. Drop it", name_of(saved),
                                      sharding::quoted(wanted.name));
    }
    return {};
  }

  Result<void> check_existing(KeyspaceId saved, KeyspaceId live) {
    if (live == kCursorKeyspace) return restore_rejected_error("SCAN needs the keyspace {}", name_of(saved));
    const bool is_partial = live_.import_of(live) == import_number(kPartialLoadId);
    if (is_partial && !order_.replace)
      return restore_rejected_error("a recovery has left the keyspace {} partial. Give --replace", name_of(saved));
    if (live_.import_of(live) != 0 && !is_partial)
      return restore_rejected_error("the keyspace {} follows an import; `cairnd import --abort` ends that",
                                    name_of(saved));
    // Applications SELECT a keyspace by number, so the number must match. An unsharded `default` owns the low numbers
    // as databases, and a keyspace of this cluster may have given up such a number since the backup.
    const uint32_t number = saved_.keyspace(saved).number;
    const bool is_same_cluster = saved_.cluster() && live_.cluster() && saved_.cluster()->uuid == live_.cluster()->uuid;
    const bool is_given_up =
        number < kDatabases && live_.keyspace(live).number >= kDatabases && (live_.whole() || is_same_cluster);
    if (is_whole_backup() && live_.keyspace(live).number != number && !is_given_up) {
      return restore_rejected_error("the keyspace {} has the number {}, and in the backup {}. Create it with --number",
                                    name_of(saved), live_.keyspace(live).number, number);
    }
    if (order_.replace && is_same_cluster && !is_whole_backup() && order_.as.empty()) {
      if (const auto prefix = prefix_moved_in_since_backup(saved_, saved, live_, live)) {
        return restore_rejected_error(
            "the keyspace {} has got the prefix {} since, whose keys the backup has elsewhere, so --replace would "
            "delete them. Restore without --keyspace, or with --as",
            name_of(saved), sharding::quoted(*prefix));
      }
    }
    if (!order_.replace) CAIRN_TRY_VOID(check_indexes(saved, live));
    return check_empty(saved, live);
  }

  Result<void> check_absent(KeyspaceId saved) {
    KeyspaceRecord record = record_for(saved);
    CAIRN_TRY(const bool displaces, displaces_stand_in(saved));
    if (displaces) record.number = 0;
    const Result<void> granted = check_grant({.kind = Request::Kind::kCreateKeyspace, .text = record.encode()});
    if (granted) return {};
    return restore_rejected_error("the keyspace {} cannot be made as it was: {}. {}", record.name,
                                  granted.error().message,
                                  stand_in(saved) && !order_.replace ? "Give --replace" : "Create it yourself first");
  }

  Result<void> check_replacement_despite(const KeyspaceGap& gap) const {
    if (!order_.replace || gap.missing_ranges.empty()) return {};
    const bool exists = live_.keyspace_named(name_of(gap.keyspace)).has_value();
    if (!exists && !stand_in(gap.keyspace)) return {};
    const auto is_of_keyspace = [&](const CutPart& part) { return part.range.keyspace_id == gap.keyspace; };
    if (exists && std::ranges::none_of(chosen_parts(), is_of_keyspace)) {
      return restore_rejected_error(
          "backup {} has nothing of the keyspace {}, and would only empty it. With --keyspace you can replace the "
          "other keyspaces",
          manifest_.id, gap.name);
    }
    if (order_.allows_missing_ranges) return {};
    return restore_rejected_error(
        "in backup {}, {}, so --replace would delete those keys. Choose another backup or --keyspace, or give "
        "--allow-missing-ranges",
        manifest_.id, describe_gaps(std::span(&gap, 1)));
  }

  Result<void> check_all() {
    if (!is_whole_backup() && chosen_parts().empty())
      return restore_rejected_error("backup {} has nothing of that keyspace: {}", manifest_.id,
                                    describe_gaps(gaps_of_keyspaces(names_, manifest_)));
    for (const KeyspaceGap& gap : gaps_of_keyspaces(names_, manifest_)) CAIRN_TRY_VOID(check_replacement_despite(gap));
    CAIRN_TRY_VOID(manifest_.check_chunks_present(store_));
    if (order_.replace) CAIRN_TRY_VOID(check_replicas_for_safety_backup(numbers_of_existing_keyspaces(names_, live_)));
    for (const auto& [id, name] : names_) {
      const auto live = live_.keyspace_named(name);
      CAIRN_TRY_VOID(live ? check_existing(id, *live) : check_absent(id));
    }
    for (const auto& [prefix, id] : missing_rules()) {
      CAIRN_TRY_VOID(check_no_overlap(prefix, id));
      if (!removes_strays()) CAIRN_TRY_VOID(check_prefix_free(prefix, id));
    }
    return {};
  }

  // The planner would refuse such a rule only after the restore has made its keyspace.
  Result<void> check_no_overlap(const std::string& prefix, KeyspaceId saved) const {
    for (const auto& [id, record] : live_.keyspaces()) {
      for (const std::string& former : record.former_prefixes) {
        if (record.name != name_of(saved) || !prefix.starts_with(former) || prefix == former) continue;
        return restore_rejected_error(
            "keyspace {} has given up the prefix {} since. Delete it first, or restore with --keyspace and --as",
            record.name, sharding::quoted(former));
      }
      for (const PrefixRule& rule : record.rules) {
        if (!rule.prefix.starts_with(prefix) || (rule.prefix == prefix && record.name == name_of(saved))) continue;
        return restore_rejected_error(
            "the prefix {} of {} overlaps with the prefix {} of keyspace {}. Move that away with `cairnd keyspace "
            "move-prefix`, or restore with --keyspace and --as",
            sharding::quoted(prefix), name_of(saved), sharding::quoted(rule.prefix), record.name);
      }
    }
    return {};
  }

  Result<CatalogEdit> check() {
    if (backup_task_.job.attempt > BackupJob::kRestoreAttemptsMax && !is_undo())
      return Error{ErrorCode::kUnavailable, backup_task_.job.trouble};
    if (!is_admitted()) CAIRN_TRY_VOID(check_all());
    CAIRN_TRY(const std::vector<NodeId> nodes, reachable_nodes());
    std::vector<BackupJob::Part> parts{{kSystemRange, nodes, 0}};  // This part makes every node check its disk space.
    for (const CutPart& part : chosen_parts()) parts.push_back({part.range.id, nodes});
    return CatalogEdit([parts, id = manifest_.id](BackupCatalog& catalog) {
      if (!catalog.job) return;
      catalog.job->order.backup = id;
      catalog.job->start_measuring_parts(0, parts);
    });
  }

  RestoreLoad load() const {
    const uint64_t nodes = live_.nodes().size();
    RestoreLoad load;
    for (const CutPart& part : chosen_parts()) {
      if (backup_task_.job.has_restored(part.range.id)) continue;
      // An undo writes only a few keys of the other databases.
      if (is_undo() && std::ranges::count(backup_task_.job.restored.targets, part.range.number) == 0) continue;
      const KeyspaceId id = part.range.keyspace_id;
      const auto live = live_.keyspace_named(name_of(id));
      const uint64_t own = live ? live_.replication_factor(*live) : saved_.keyspace(id).replication_factor;
      const uint64_t copies = std::min<uint64_t>(nodes, own != 0 ? own : live_.replication_factor());
      const uint64_t bytes = manifest_.bytes_of_range(part.range.id);
      load.row_bytes += bytes / (part.convergent() ? part.holders.size() : 1) * copies / nodes;
      load.download_bytes = std::max(load.download_bytes, bytes);
    }
    for (const auto& [saved, name] : names_) {
      const auto live = live_.keyspace_named(name);
      if (!backup_task_.job.must_save_first() || !live) continue;
      for (const auto& span : live_.range_map().spans(*live)) load.replaced.push_back(span.range);
    }
    return load;
  }

  std::vector<LaterRule> prefixes_refused_by_target(KeyspaceId saved) const {
    const auto live = live_.keyspace_named(name_of(saved));
    if (!live) return {};
    std::vector<LaterRule> refused = prefix_rules_added_since_backup(saved_, saved, live_, *live);
    const std::map<std::string, KeyspaceId> restored = missing_rules();
    for (const std::string& former : live_.keyspace(*live).former_prefixes) {
      if (const auto rule = restored.find(former); rule == restored.end() || rule->second != saved)
        refused.push_back({former, {}});
    }
    return refused;
  }

  // With --replace, all saved keys are read once before anything is deleted. The safety backup would not help after a
  // corrupt chunk, because it shares the chunks of unchanged tables. Every restore reads the keys that a newer prefix
  // rule might affect.
  Result<CatalogEdit> measure() {
    const std::vector<CutPart> parts = begin_own_parts();
    CAIRN_TRY_VOID(check_free_space_for_restore(backup_task_, load()));
    if (is_admitted()) return end_of_share(backup_task_);
    for (const CutPart& part : parts) {
      LaterRuleCheck keys(part.range.number, prefixes_refused_by_target(part.range.keyspace_id));
      if (!order_.replace && !keys.has_rules()) continue;
      if (const Result<Census> read = reader_.read_range_into_sink(part, now_ms(), saved_, keys); !read)
        return with_context(read.error(), "backup " + manifest_.id);
      backup_task_.moved += manifest_.bytes_of_range(part.range.id);
    }
    return end_of_share(backup_task_);
  }
};

}  // namespace

Result<CatalogEdit> check_or_measure_restore(BackupTask& backup_task, const Store& store, const Manifest& manifest) {
  return RestoreChecks(backup_task, store, manifest).step();
}

}  // namespace cairn::server::backup
