#include "server/backup/job/retention_steps.h"

#include <fmt/format.h>

#include "base/text.h"
#include "server/backup/catalog.h"
#include "server/backup/job/restore_client.h"
#include "server/backup/object_removal.h"
#include "server/cluster/backups/stored_phrases.h"
#include "server/cluster/state/key_move.h"
#include "server/commands/databases.h"
#include "server/node/node_admin.h"

namespace cairn::server::backup {
namespace {

Result<KeysByDatabase> fetch_key_counts(BackupTask& backup_task, const Cut& cut) {
  constexpr Duration kPatience = 2 * kSecond;
  KeysByDatabase sizes;
  for (const CutPart& part : std::span(cut.parts).subspan(1)) {
    for (uint64_t at = 0; at < (has_databases(part.range) ? kDatabases : 1); ++at) sizes[part.range.number + at] = 0;
  }
  RestoreClient client(backup_task, kPatience);
  for (auto& [database, keys] : sizes) {
    CAIRN_TRY(const std::string reply, client.send_and_await_reply(database, {"DBSIZE"}));
    CAIRN_TRY(const std::vector<std::string> words, transfer::flatten_reply(reply));
    if (words.size() != 1 || !parse_whole_text(words[0], keys))
      return Error{ErrorCode::kUnsupported, "the answer to DBSIZE is no number"};
  }
  return sizes;
}

// The keys of a keyspace that a key move has filled since the previous backup count for the keyspace that they have
// left. Those of a renumbered keyspace count for its old number.
Result<uint64_t> count_mass_deleted_keys_since(const BackupTask& backup_task, const Manifest& previous,
                                               const KeysByDatabase& keys) {
  std::map<KeyspaceId, uint64_t> old_numbers;
  for (const CutPart& part : previous.cut.parts) old_numbers[part.range.keyspace_id] = part.range.number;
  return backup_task.on_loop<uint64_t>([old_numbers, earlier = previous.key_counts_by_database(),
                                        earlier_ms = previous.cut.wall_ms, keys](const NodeParts& node, auto done) {
    const Directory& directory = node.admin.directory();
    std::set<uint64_t> caches;
    KeysByDatabase later = keys;
    for (const auto& [id, record] : directory.keyspaces()) {
      const auto old = old_numbers.find(id);
      const uint64_t old_number = old != old_numbers.end() ? old->second : record.number;
      if (id != kCursorKeyspace && is_cache(record.limit)) caches.insert(old_number);
      if (old_number != record.number && keys.contains(record.number)) later[old_number] += keys.at(record.number);
    }
    // The keys that a database lacks after a key move are not lost if others have gained as many.
    if (directory.key_moves().last_done_ms > earlier_ms) {
      uint64_t gained = 0;
      for (const auto& [number, count] : keys)
        gained += count - std::min(count, earlier.contains(number) ? earlier.at(number) : 0);
      for (const auto& [number, count] : earlier) later[number] += gained;
    }
    done(keys_lost_in_mass_deletion(earlier, later, caches));
  });
}

// Records its progress in `cleared`, because it can fail half way.
Result<void> delete_expired_backups(const BackupTask& backup_task, const Store& store, const std::string& newest,
                                    Cleared& cleared) {
  CAIRN_TRY(BackupCatalog catalog,
            backup_task.on_loop<BackupCatalog>([](const NodeParts& node, auto done) { done(node.catalog()); }));
  const BackupCatalog::Store& known = catalog.stores[store.name()];
  CAIRN_TRY(const std::vector<Summary> all, list_backups(store));
  (void)write_cached_backup_summaries(store, all);  // It is only a cache, and a lock may protect the old one.
  std::vector<RetainedBackup> readable;
  for (const Summary& one : all) {
    if (one.manifest_damage.empty())
      readable.insert(one.id == newest ? readable.begin() : readable.end(), one.retained());
  }
  if (readable.empty() || readable.front().id != newest)
    return Error{ErrorCode::kIoError, "the store does not list the new backup"};
  // The backup that a paused restore is going to read must stay.
  const bool deletes = !backup_task.job.replacement.paused;
  const std::vector<std::string> expired = expired_backups(readable, deletes ? known.schedule : BackupSchedule(),
                                                           backups_held_after_restores(catalog, store.name()));
  CAIRN_TRY(const DetailedListing locked, remove_unless_locked(store.objects(), "backups", expired, store.go_on()));
  cleared.deleted = expired.size() - locked.size();
  if (!known.needs_chunk_garbage_collection(cleared.deleted, all.size() - cleared.deleted)) {
    CAIRN_TRY_VOID(remove_partial_manifests(store));
  } else {
    // Unless a backup was deleted, locked chunks are those of a failed job, and say nothing about the retention.
    const Result<uint64_t> freed = remove_unreferenced_objects(store);
    if (!freed && (freed.error().code != kObjectLocked || known.unswept + cleared.deleted != 0)) return freed.error();
    cleared.swept = true;
  }
  if (locked.empty()) return {};
  return Error{kObjectLocked, fmt::format("a lock protects the expired backup {}{}", locked.begin()->first,
                                          locked.size() > 1 ? fmt::format(" and {} more", locked.size() - 1) : "")};
}

}  // namespace

// Key counts are read after the snapshot, so a backup never appears to have keys that were deleted before it. If the
// counts have dropped, only counting the snapshot itself shows whether it is affected.
RetentionNotes initial_retention_notes(BackupTask& backup_task, const Store& store, const Cut& cut) {
  const BackupOrder& order = backup_task.job.order;
  RetentionNotes with_census{.before = order.before};
  if (!order.skips_census) return with_census;
  const Result<KeysByDatabase> sizes = fetch_key_counts(backup_task, cut);
  const Result<std::optional<Manifest>> previous = read_newest_other_manifest(store, order.backup);
  if (!sizes || !previous || !*previous ||
      count_mass_deleted_keys_since(backup_task, **previous, *sizes).value_or(1) != 0)
    return with_census;
  return {.before = order.before, .skipped_census = true, .keys = *sizes};
}

Result<void> record_key_count_drops(const BackupTask& backup_task, const Store& store, Manifest& manifest) {
  CAIRN_TRY(const std::optional<Manifest> previous, read_newest_other_manifest(store, manifest.id));
  if (!previous) return {};
  CAIRN_TRY(const uint64_t lost,
            count_mass_deleted_keys_since(backup_task, *previous, manifest.key_counts_by_database()));
  // The keys of missing ranges may be lost, so they cause a hold. But they do not count towards its size, or they would
  // push out the holds of real losses.
  KeysByDatabase keys = manifest.key_counts_by_database(), earlier = previous->key_counts_by_database();
  for (const CutPart& part : previous->cut.parts) {
    const auto gap = std::ranges::find(manifest.cut.gaps, part.range.keyspace_id, &KeyspaceGap::keyspace);
    if (part.range.id == kSystemRange || gap == manifest.cut.gaps.end() || gap->missing_ranges.empty()) continue;
    for (uint64_t at = 0; at < (has_databases(part.range) ? kDatabases : 1); ++at)
      keys[part.range.number + at] = earlier[part.range.number + at];
  }
  CAIRN_TRY(const uint64_t certainly_lost, count_mass_deleted_keys_since(backup_task, *previous, keys));
  manifest.notes.losses = updated_mass_deletion_holds(
      {.id = previous->id, .wall_ms = previous->cut.wall_ms, .notes = previous->notes}, lost, manifest.cut.wall_ms);
  for (HeldLoss& loss : manifest.notes.losses) {
    if (loss.backup == previous->id) loss.keys = certainly_lost;
  }
  return {};
}

Result<void> remove_backup_manifest(const Store& store, const std::string& id) {
  CAIRN_TRY_VOID(store.go_on()());
  return store.objects().remove("backups/" + id);
}

Cleared apply_retention(const BackupTask& backup_task, const Store& store, const std::string& newest) {
  Cleared cleared;
  if (const Result<void> done = delete_expired_backups(backup_task, store, newest, cleared); !done)
    cleared.failure = done.error().message;
  return cleared;
}

std::string describe_retention(const Cleared& cleared) {
  return (cleared.deleted != 0 ? fmt::format("; {} older ones are deleted", cleared.deleted) : "") +
         (cleared.failure.empty() ? "" : std::string(kRetentionFailed) + cleared.failure);
}

}  // namespace cairn::server::backup
