// The steps that make, verify and delete backups.
#include <fmt/format.h>

#include <numeric>

#include "server/backup/backup_uploader.h"
#include "server/backup/catalog.h"
#include "server/backup/job/backup_task.h"
#include "server/backup/job/restore_proof.h"
#include "server/backup/job/retention_steps.h"
#include "server/backup/reading.h"
#include "server/cluster/backups/restore_conflicts.h"
#include "server/commands/dump/load_marks.h"
#include "server/commands/import.h"
#include "server/coordination/cut/consistent_cut_coordinator.h"
#include "server/node/node_admin.h"
#include "storage/tablet/reads/pinned_rows.h"
#include "storage/tablet/snapshots/tablet_image.h"

namespace cairn::server::backup {
namespace {
using Stage = BackupJob::Stage;

// Nodes exchange partial manifests through the store: first the snapshot's description, then what each has uploaded.
std::string snapshot_manifest_name(const BackupJob& job) {
  return fmt::format("parts/{}-{}", job.order.backup, job.attempt);
}
std::string partial_manifest_name(const BackupJob& job, size_t share) {
  return fmt::format("{}-{}", snapshot_manifest_name(job), share);
}

// Records the store's newest backup in the catalog. One that `latest` skips (`is_skipped`) must not postpone the
// schedule, or hide an overdue or incomplete backup, so its time and its gaps count only if the store has no other.
CatalogEdit edit_recording_newest_backup(CatalogEdit edit, const Store& store, uint64_t good_ms, const Census& census,
                                         std::span<const KeyspaceGap> gaps, bool is_skipped) {
  const BackupCatalog::StoreNotes notes{census.describe_unreadable_keys(), store.place(), describe_gaps(gaps),
                                        lacks_ranges(gaps) || std::ranges::any_of(gaps, &KeyspaceGap::awaits_node)};
  return [edit = std::move(edit), name = store.name(), good_ms, notes, is_skipped,
          is_partial = lacks_ranges(gaps)](BackupCatalog& catalog) {
    BackupCatalog::StoreNotes& known = catalog.notes[name];
    if (BackupCatalog::Store& times = catalog.stores[name]; !is_skipped || times.good_ms == 0) {
      times.all_ranges_ms = is_partial ? std::optional(times.last_save_ms()) : std::nullopt;
      times.good_ms = good_ms;
      known = notes;
    } else {
      known.lacks = notes.lacks;
      known.place = notes.place;
    }
    edit(catalog);
  };
}

// A dead node would hold up the job until its ranges are reassigned. The leader comes first, and has just answered.
std::vector<NodeId> holders_worth_asking(const CutPart& part, const std::vector<PeerView>& peers) {
  std::vector<NodeId> holders = part.holders;
  for (const PeerView& peer : peers) {
    if (!peer.reachable && peer.record.id != part.holders.front()) std::erase(holders, peer.record.id);
  }
  return holders;
}

// The keys of an unfinished load are neither the old data nor the new, so the backup lacks their keyspaces.
Result<Cut> without_loading_keyspaces(Cut cut, const Directory* directory) {
  if (directory == nullptr)
    return Error{ErrorCode::kUnavailable, "the leader has dropped the snapshot, because its disk is full"};
  const RestoreFence replaced =
      RestoreFence::of_row(directory->shared(static_cast<char>(ClusterWideValues::Name::kBackups)).bytes);
  for (const auto& [keyspace, import] : directory->imports()) {
    if (!is_load(import_number(import)) || !directory->keyspaces().contains(keyspace)) continue;
    // A partial keyspace may have later writes that exist nowhere else, so the safety backup of its restore keeps it.
    if (import == kPartialLoadId && std::ranges::count(replaced.databases, directory->keyspace(keyspace).number) != 0)
      continue;
    std::erase_if(cut.parts, [&](const CutPart& part) {
      return part.range.id != kSystemRange && part.range.keyspace_id == keyspace;
    });
    std::erase_if(cut.gaps, [&](const KeyspaceGap& gap) { return gap.keyspace == keyspace; });
    KeyspaceGap& gap =
        cut.gaps.emplace_back(keyspace, is_default(keyspace) ? "default" : directory->keyspace(keyspace).name);
    for (const auto& span : directory->range_map().spans(keyspace)) gap.missing_ranges.push_back(span.range);
  }
  return cut;
}

Result<CatalogEdit> take_cluster_snapshot(BackupTask& backup_task, const Store& store) {
  if (backup_task.job.restored.can_be_undone) CAIRN_TRY_VOID(check_no_import_behind_fence(backup_task));
  backup_task.news.set_stall_reason(backup_task.job.trouble);  // What has ended the last attempt may hold up this one.
  Result<Cut> cut = backup_task.on_loop<Cut>([job = backup_task.job](const NodeParts& node, auto done) {
    const auto taken = [&node, done = std::move(done)](Result<Cut> all) {
      const auto directory = all ? node.cuts.directory(*all) : nullptr;
      done(all ? without_loading_keyspaces(std::move(*all), directory.get()) : std::move(all));
    };
    node.cuts.take_cluster_snapshot(
        taken, {.allowed_gaps = CutScope::Gaps::kAny,
                .replaced = databases_to_save_in_full(job, job.restored.fenced, node.admin.directory())});
  });
  backup_task.news.set_stall_reason({});
  if (!cut) {
    return CatalogEdit([why = cut.error().message](BackupCatalog& catalog) {
      if (catalog.job) catalog.job->start_next_attempt(why);
    });
  }
  std::erase_if(cut->parts, [](const CutPart& part) { return part.range.keyspace_id == kCursorKeyspace; });
  const Manifest begun{backup_task.job.order.backup, *cut, {}, initial_retention_notes(backup_task, store, *cut)};
  const Result<void> written = begun.write(store, snapshot_manifest_name(backup_task.job));
  if (is_locked(written)) {  // An earlier leader has used the name of this attempt.
    return CatalogEdit([why = written.error().message](BackupCatalog& catalog) {
      if (catalog.job) catalog.job->start_next_attempt(why);
    });
  }
  CAIRN_TRY_VOID(written);
  CAIRN_TRY(const auto peers, backup_task.on_loop<std::vector<PeerView>>(
                                  [](const NodeParts& node, auto done) { done(node.admin.peers()); }));
  std::vector<BackupJob::Part> parts;
  for (const CutPart& part : cut->parts) {
    parts.push_back({part.range.id, part.convergent() ? part.holders : holders_worth_asking(part, peers),
                     part.convergent() ? part.holders.size() : 1});
  }
  return CatalogEdit([id = cut->id, parts](BackupCatalog& catalog) {
    if (catalog.job) catalog.job->start_measuring_parts(id, parts);
  });
}

// Retries, because the memtable flush for the snapshot may be queued behind other flushes.
Result<ConsistentCutCoordinator::Image> open_range_snapshot_image(const BackupTask& backup_task, uint64_t cut,
                                                                  const CutPart& part) {
  constexpr int kTries = 12;
  for (int tries = 1;; ++tries) {
    Result<ConsistentCutCoordinator::Image> image = backup_task.on_loop<ConsistentCutCoordinator::Image>(
        [cut, part](const NodeParts& node, auto done) { node.cuts.open(cut, part, std::move(done)); });
    if (image) return image;
    if (image.error().code != ErrorCode::kUnavailable || tries == kTries)
      return Error{ErrorCode::kUnavailable, image.error().message};
  }
}

// kUnavailable: this copy of the range cannot be read, so another holder should try.
Result<SavedCensus> count_range_keys_cached(const BackupTask& backup_task, BackupUploader& uploader,
                                            const CutPart& part, const storage::TabletImage& image, uint64_t now_ms) {
  std::string descriptor;
  sharding::encode(descriptor, part.range);
  for (const std::string& prefix : part.left_out) put_bytes(descriptor, prefix);
  return uploader.get_or_compute_census(part.range.id, descriptor, image, [&]() -> Result<SavedCensus> {
    Result<Census> census = transfer::compute_key_count_and_digest(part, *image.make_row_reader(), now_ms,
                                                                   [&] { return backup_task.go_on(); });
    if (!census) return Error{ErrorCode::kUnavailable, census.error().message};
    return SavedCensus{now_ms, std::move(*census)};
  });
}

// Asks for the Object Lock of each chunk of the range that is not in `settled` yet, and takes those out of `present`
// that have less than half of the period of `full` left. Returns whether there were any. The listing has only guessed
// from the ages of the chunks, which misleads it if the bucket's period has ever been shortened.
Result<bool> drop_reused_chunks_with_short_locks(const Store& store, const SavedRange& range, const ObjectLock& full,
                                                 std::set<std::string>& settled, DetailedListing& present) {
  bool has_dropped = false;
  for (const std::string& name : range.chunk_names()) {
    if (!settled.insert(name).second) continue;
    CAIRN_TRY_VOID(store.go_on()());
    CAIRN_TRY(const std::optional<ObjectLock> lock, store.objects().reported_lock("chunks/" + name));
    if (lock && lock->until_ms >= std::midpoint(full.written_ms, full.until_ms)) continue;
    present.erase(name);
    has_dropped = true;
  }
  return has_dropped;
}

// Without `should_upload` it only counts the bytes that the store lacks.
Result<std::vector<SavedRange>> upload_or_measure_assigned_ranges(BackupTask& backup_task, const Store& store,
                                                                  const Manifest& begun, BackupUploader& uploader,
                                                                  bool should_upload) {
  const Cut& cut = begun.cut;
  const Instant began = backup_task.node.clock.now();
  uint64_t lacking_bytes = 0;
  std::set<std::string> settled;  // The chunks that were uploaded, or whose lock was looked at.
  const auto lacking = [&](const std::string& name, uint64_t bytes, const auto& read) -> Result<void> {
    backup_task.bytes = std::max(backup_task.bytes.load(), lacking_bytes += bytes);
    if (!should_upload) return {};
    const uint64_t rate = backup_task.settings.bytes_per_second,
                   past_ms = (backup_task.node.clock.now() - began) / kMillisecond;
    const uint64_t due_ms = rate == 0 ? 0 : lacking_bytes * 1000 / rate;
    CAIRN_TRY_VOID(sleep_unless_cancelled(due_ms - std::min(due_ms, past_ms), store.go_on()));
    CAIRN_TRY(const std::string chunk, read());
    CAIRN_TRY_VOID(store.put_chunk(name, chunk));
    settled.insert(name);
    backup_task.moved = lacking_bytes;
    return {};
  };
  // Read the pending deletions before listing the chunks, because their list is removed only after the chunks are gone.
  CAIRN_TRY(const std::set<std::string> condemned, store.chunks_pending_deletion());
  CAIRN_TRY(DetailedListing present, store.list_reusable_chunks(snapshot_manifest_name(backup_task.job)));
  std::optional<ObjectLock> full_lock;
  if (should_upload && !present.empty()) {
    CAIRN_TRY(full_lock, store.objects().reported_lock(snapshot_manifest_name(backup_task.job)));
  }
  std::vector<SavedRange> saved;
  for (const CutPart& part : cut.parts) {
    if (std::ranges::count(backup_task.job.shares.at(backup_task.share).ranges, part.range.id) == 0) continue;
    CAIRN_TRY(const ConsistentCutCoordinator::Image image, open_range_snapshot_image(backup_task, cut.id, part));
    // Count the keys first, to use time that the upload rate limit would otherwise spend waiting.
    std::optional<SavedCensus> counted;
    if (should_upload && !begun.notes.skipped_census && part.range.id != kSystemRange) {
      CAIRN_TRY(counted, count_range_keys_cached(backup_task, uploader, part, *image, cut.wall_ms));
    }
    saved.emplace_back();
    for (bool lacks_chunks = true; lacks_chunks;) {
      CAIRN_TRY(saved.back(),
                uploader.for_each_missing_chunk(store, part.range.id, *image, present, condemned, lacking));
      if (!full_lock) break;
      CAIRN_TRY(lacks_chunks, drop_reused_chunks_with_short_locks(store, saved.back(), *full_lock, settled, present));
    }
    saved.back().counted = std::move(counted);
  }
  backup_task.bytes = lacking_bytes;
  return saved;
}

Result<CatalogEdit> run_node_share_of_backup(BackupTask& backup_task, BackupUploader& uploader) {
  const auto unshared = [&](const Error& error) {
    if (error.code != ErrorCode::kNotFound) return error;
    return Error{ErrorCode::kIoError, fmt::format("it does not find what another node has written to the store {}. All "
                                                  "nodes must name the same place",
                                                  backup_task.job.order.store)};
  };
  const Result<Store> store = backup_task.open_store(false);
  if (!store) return unshared(store.error());
  Result<Manifest> own = Manifest::read(*store, snapshot_manifest_name(backup_task.job));
  if (!own) return unshared(own.error());
  const bool sends = backup_task.job.stage == Stage::kCopy;
  uploader.forget_deleted_files();
  CAIRN_TRY(own->ranges, upload_or_measure_assigned_ranges(backup_task, *store, *own, uploader, sends));
  if (sends) CAIRN_TRY_VOID(own->write(*store, partial_manifest_name(backup_task.job, backup_task.share)));
  return end_of_share(backup_task);
}

Result<CatalogEdit> check_store_free_space(const BackupTask& backup_task, const Store& store) {
  const uint64_t needed = backup_task.job.moved_and_total_bytes().second,
                 room = store.objects().free_bytes().value_or(UINT64_MAX);
  if (needed <= room) return next_stage(Stage::kCopy);
  return Error{
      ErrorCode::kNoSpace,
      fmt::format("not enough free space: the backup needs {} bytes, and the store {} has {}. Nothing was copied",
                  needed, store.name(), room)};
}

Result<Manifest> assemble_and_write_manifest(const BackupTask& backup_task, const Store& store) {
  const BackupJob& job = backup_task.job;
  // An earlier leader may have written the manifest already.
  Result<Manifest> written = Manifest::read_by_id_or_latest(store, job.order.backup);
  if (written || written.error().code != ErrorCode::kNotFound) return written;
  CAIRN_TRY(Manifest manifest, Manifest::read(store, snapshot_manifest_name(job)));
  for (size_t share = 0; share < job.shares.size(); ++share) {
    if (job.shares[share].ranges.empty()) continue;
    CAIRN_TRY(Manifest sent, Manifest::read(store, partial_manifest_name(job, share)));
    std::ranges::move(sent.ranges, std::back_inserter(manifest.ranges));
  }
  CAIRN_TRY_VOID(manifest.check_chunks_present(store));
  CAIRN_TRY_VOID(record_key_count_drops(backup_task, store, manifest));
  CAIRN_TRY_VOID(store.renew_label_for_backup(manifest.id));
  CAIRN_TRY_VOID(manifest.write(store, "backups/" + manifest.id));
  return manifest;
}

Result<CatalogEdit> finish_backup(const BackupTask& backup_task, const Store& store) {
  CAIRN_TRY(const Manifest manifest, assemble_and_write_manifest(backup_task, store));
  const Cleared gone = apply_retention(backup_task, store, manifest.id);
  const Census census = manifest.total_key_counts_and_digests();
  const std::vector<KeyspaceGap>& gaps = manifest.cut.gaps;
  const std::string verdict =
      census.unreadable == 0 ? describe_completeness(gaps)
      : gaps.empty()         ? fmt::format("lacks {}. It has all other keys", census.describe_unreadable_keys())
                     : fmt::format("lacks {}, and {}", census.describe_unreadable_keys(), describe_completeness(gaps));
  std::string text =
      fmt::format("backup {} {}: {} bytes, of which {} were sent{}", manifest.id, verdict, manifest.total_bytes(),
                  backup_task.job.moved_and_total_bytes().first, describe_retention(gone));
  if (const std::string absent = manifest.cut.describe_absent_replicas(); !absent.empty()) text += "; " + absent;
  // A restore may replace keys that cannot be read: nobody could get their values anyway. The gaps of its safety backup
  // are in other keyspaces. A flush or a deletion judges the gaps of its own keyspaces.
  const bool fails_for_gaps = lacks_ranges(gaps) && backup_task.job.order.before.empty();
  const bool is_good = (census.unreadable == 0 && !fails_for_gaps) || backup_task.job.replacement.paused;
  const CatalogEdit end = [outcome = is_good ? Result<std::string>(text) : Error{ErrorCode::kCorruption, text},
                           now_ms = backup_task.node.clock.wall_ms(), flawed = manifest.flawed_keyspaces()](
                              BackupCatalog& catalog) { catalog.finish_job_and_start_next(outcome, now_ms, flawed); };
  const bool is_skipped = is_skipped_by_latest(manifest.notes, census.total_keys());
  const uint64_t counted_ms = manifest.notes.skipped_census || is_skipped ? 0 : manifest.cut.wall_ms;
  const auto note_upkeep =
      [end, name = store.name(), counted_ms, cleared = gone, is_readable = census.unreadable == 0,
       absent = manifest.cut.describe_absent_replicas(backup_task.job.restored.fenced)](BackupCatalog& catalog) {
        if (catalog.job && catalog.job->replacement.paused) catalog.job->replacement.absent = absent;
        BackupCatalog::Store& known = catalog.stores[name];
        if (counted_ms != 0) known.counted_ms = counted_ms;
        known.unswept = cleared.swept ? 0 : known.unswept + cleared.deleted;
        end(catalog);
        // The store works, and its notes report the gaps.
        if (is_readable) known.failure.clear();
      };
  return edit_recording_newest_backup(note_upkeep, store, manifest.cut.wall_ms, census, gaps, is_skipped);
}

}  // namespace

Result<CatalogEdit> run_backup_creation_step(BackupTask& backup_task, BackupUploader& uploader) {
  if (backup_task.job.is_shared()) return run_node_share_of_backup(backup_task, uploader);
  if (backup_task.job.attempt - backup_task.job.replacement.earlier_attempts > BackupJob::kAttemptsMax)
    return Error{ErrorCode::kUnavailable, backup_task.job.trouble};
  CAIRN_TRY(const Store store, backup_task.open_store(true));
  if (backup_task.job.stage == Stage::kOpen) return take_cluster_snapshot(backup_task, store);
  return backup_task.job.stage == Stage::kAdmit ? check_store_free_space(backup_task, store)
                                                : finish_backup(backup_task, store);
}

Result<CatalogEdit> run_backup_deletion_step(BackupTask& backup_task) {
  const std::string& id = backup_task.job.order.backup;
  if (backup_task.job.stage == Stage::kOpen) {
    CAIRN_TRY(const Store store, backup_task.open_store(false));
    CAIRN_TRY(const Listing all, store.objects().list("backups"));
    if (all.contains(id)) return next_stage(Stage::kFinish);
    return Error{ErrorCode::kNotFound, fmt::format("the store {} has no backup {}", store.name(), id)};
  }
  CAIRN_TRY(const Store store, backup_task.open_store(true));
  CAIRN_TRY_VOID(remove_backup_manifest(store, id));
  CAIRN_TRY(const std::vector<Summary> left, list_backups(store));
  const Result<uint64_t> freed = remove_unreferenced_objects(store);
  const std::string text = fmt::format(
      "backup {} is deleted{}", id,
      freed ? fmt::format(": {} bytes are free", *freed) : ", but its chunks stay: " + freed.error().message);
  const auto rank = [](const Summary& one) { return std::pair(one.wall_ms != 0 && !one.is_skipped(), one.wall_ms); };
  const Summary newest = left.empty() ? Summary() : std::ranges::max(left, {}, rank);
  uint64_t all_ranges_ms = 0;
  for (const Summary& one : left) {
    if (!one.is_skipped() && !lacks_ranges(one.gaps)) all_ranges_ms = std::max(all_ranges_ms, one.wall_ms);
  }
  const auto note_last_save = [end = end_of_job(backup_task, text), name = store.name(),
                               all_ranges_ms](BackupCatalog& catalog) {
    if (std::optional<uint64_t>& known = catalog.stores[name].all_ranges_ms) known = all_ranges_ms;
    end(catalog);
  };
  return edit_recording_newest_backup(note_last_save, store, newest.wall_ms, newest.lacking, newest.gaps, false);
}

Result<CatalogEdit> run_backup_verification_step(BackupTask& backup_task) {
  CAIRN_TRY(const Store store, backup_task.open_store(false));
  CAIRN_TRY(const Manifest manifest, Manifest::read_by_id_or_latest(store, backup_task.job.order.backup));
  const auto scratch = backup_task.job.order.deep ? std::optional(scratch_dir(backup_task.data_dir)) : std::nullopt;
  return end_of_job(backup_task, verify_backup(store, manifest, scratch, [&](uint64_t done, uint64_t total) {
                      backup_task.moved = done;
                      backup_task.bytes = total;
                    }));
}

}  // namespace cairn::server::backup
