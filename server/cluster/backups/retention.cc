#include "server/cluster/backups/retention.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <utility>

#include "server/cluster/backups/backup_corruption.h"
#include "server/cluster/backups/retention_failure.h"

namespace cairn::server {
namespace {

// Returns the latest restore job for each of the most recently restored backups, newest first.
std::vector<const BackupCatalog::Ended*> recent_restore_jobs(const BackupCatalog& catalog) {
  std::vector<const BackupCatalog::Ended*> restores;
  std::set<std::pair<std::string, std::string>> sources;
  for (const BackupCatalog::Ended& job : std::views::reverse(catalog.ended)) {
    if (job.order.kind != BackupOrder::Kind::kRestore || job.order.backup.empty()) continue;
    if (restores.size() < kRestoreSourcesHeldMax && sources.emplace(job.order.store, job.order.backup).second)
      restores.push_back(&job);
  }
  return restores;
}

}  // namespace

bool is_skipped_by_latest(const RetentionNotes& notes, uint64_t keys) {
  return notes.trigger == BackupTrigger::kRestore || (notes.trigger == BackupTrigger::kFlush && keys == 0);
}

std::string only_skipped_backups_text(std::string_view newest_id) {
  return fmt::format(
      "`latest` and --at skip safety backups and empty backups before a flush, and find no other one. To use such a "
      "backup, give its id, such as {}",
      newest_id);
}

uint64_t keys_lost_in_mass_deletion(const KeysByDatabase& earlier, const KeysByDatabase& later,
                                    const std::set<uint64_t>& caches) {
  uint64_t lost = 0;
  for (const auto& [database, had] : earlier) {
    const uint64_t has = later.contains(database) ? later.at(database) : 0;
    if (2 * has < had && !caches.contains(database)) lost += had - has;
  }
  return lost;
}

std::vector<HeldLoss> updated_mass_deletion_holds(const RetainedBackup& previous, uint64_t lost_keys, uint64_t now_ms) {
  std::vector<HeldLoss> losses = previous.notes.losses;
  std::erase_if(losses, [&](const HeldLoss& loss) { return loss.until_ms <= now_ms; });
  // A backup that was taken before a flush is already protected from deletion.
  const bool is_held = !previous.notes.before.empty() && now_ms < previous.wall_ms + kHoldMs;
  std::ranges::stable_sort(losses, std::greater(), &HeldLoss::keys);
  if (lost_keys != 0 && !is_held) losses.insert(losses.begin(), {previous.id, lost_keys, now_ms + kHoldMs});
  losses.resize(std::min(losses.size(), kLossesHeldMax));
  return losses;
}

RestoreSources backups_held_after_restores(const BackupCatalog& catalog, const std::string& store) {
  RestoreSources sources;
  for (const BackupCatalog::Ended* restore : recent_restore_jobs(catalog)) {
    if (restore->order.store == store) sources[restore->order.backup] = restore->ended_ms + kHoldMs;
  }
  return sources;
}

void forget_old_jobs(BackupCatalog& catalog, uint64_t now_ms) {
  std::set<uint64_t> kept;
  for (const BackupCatalog::Ended* restore : recent_restore_jobs(catalog)) {
    if (now_ms < restore->ended_ms + kHoldMs) kept.insert(restore->serial);
  }
  for (const BackupCatalog::Ended& job :
       catalog.ended | std::views::reverse | std::views::take(BackupCatalog::kEndedKept))
    kept.insert(job.serial);
  for (const auto& [name, store] : catalog.stores) {
    const NewestBackupJobs newest = jobs_of_newest_backup(catalog, name);
    for (const auto* job : {job_with_failed_retention(catalog, name), newest.creation, newest.failed_reading}) {
      if (job != nullptr) kept.insert(job->serial);
    }
  }
  std::erase_if(catalog.ended, [&](const BackupCatalog::Ended& job) { return !kept.contains(job.serial); });
}

std::optional<BackupHold> retention_hold_for(const RetainedBackup& backup, const RetainedBackup& newest,
                                             const RestoreSources& sources) {
  BackupHold hold;
  const auto loss = std::ranges::find(newest.notes.losses, backup.id, &HeldLoss::backup);
  if (loss != newest.notes.losses.end() && loss->keys == 0) {
    hold = {"an incomplete backup", loss->until_ms};
  } else if (loss != newest.notes.losses.end()) {
    hold = {fmt::format("the loss of {} key{}", loss->keys, loss->keys == 1 ? "" : "s"), loss->until_ms};
  } else if (!backup.notes.before.empty()) {
    hold = {backup.notes.before, backup.wall_ms + kHoldMs};
  }
  if (sources.contains(backup.id)) hold.until_ms = std::max(hold.until_ms, sources.at(backup.id));
  return hold.until_ms != 0 ? std::optional(hold) : std::nullopt;
}

std::vector<std::string> expired_backups(std::span<const RetainedBackup> backups, const BackupSchedule& schedule,
                                         const RestoreSources& sources) {
  std::vector<std::string> expired;
  bool has_whole_one = false;
  size_t newer_complete_ones = 0;
  std::set<RangeId> unsaved = backups.empty() ? std::set<RangeId>() : backups.front().missing_ranges;
  // The age of a complete backup counts from the newest complete one, so a long outage expires none of them.
  const auto newest_complete = std::ranges::find(backups, false, &RetainedBackup::has_gaps);
  for (size_t at = 0; at < backups.size(); ++at) {
    const RetainedBackup &backup = backups[at], &newest = backups.front();
    const size_t newer_ones = backup.has_gaps ? at : newer_complete_ones++;
    const uint64_t now_ms = backup.has_gaps ? newest.wall_ms : newest_complete->wall_ms;
    const bool is_newest_whole_one = backup.is_whole && !backup.has_gaps && !std::exchange(has_whole_one, true);
    const std::optional<BackupHold> hold = retention_hold_for(backup, newest, sources);
    const auto has_copy_of = [&](RangeId range) { return !backup.missing_ranges.contains(range); };
    const bool has_newest_copy = !backup.has_damaged_chunks && std::erase_if(unsaved, has_copy_of) != 0;
    if (newer_ones == 0 || is_newest_whole_one || has_newest_copy || (hold && newest.wall_ms < hold->until_ms))
      continue;
    if (!schedule.should_retain_backup(newer_ones, now_ms - std::min(now_ms, backup.wall_ms)))
      expired.push_back(backup.id);
  }
  return expired;
}

}  // namespace cairn::server
