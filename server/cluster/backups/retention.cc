#include "server/cluster/backups/retention.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace cairn::server {

uint64_t large_loss(const KeysByDatabase& earlier, const KeysByDatabase& later, const std::set<uint64_t>& caches) {
  uint64_t lost = 0;
  for (const auto& [database, had] : earlier) {
    const uint64_t has = later.contains(database) ? later.at(database) : 0;
    if (2 * has < had && !caches.contains(database)) lost += had - has;
  }
  return lost;
}

std::vector<HeldLoss> losses_after(const RetainedBackup& previous, uint64_t lost_keys, uint64_t now_ms) {
  std::vector<HeldLoss> losses = previous.notes.losses;
  std::erase_if(losses, [&](const HeldLoss& loss) { return loss.until_ms <= now_ms; });
  // A backup before a flush has a hold of its own.
  const bool is_held = !previous.notes.before.empty() && now_ms < previous.wall_ms + kHoldMs;
  if (lost_keys != 0 && !is_held) losses.insert(losses.begin(), {previous.id, lost_keys, now_ms + kHoldMs});
  std::ranges::stable_sort(losses, std::greater(), &HeldLoss::keys);
  losses.resize(std::min(losses.size(), kLossesHeldMax));
  return losses;
}

std::optional<BackupHold> hold_on(const RetainedBackup& backup, const RetainedBackup& newest) {
  const auto loss = std::ranges::find(newest.notes.losses, backup.id, &HeldLoss::backup);
  if (loss != newest.notes.losses.end())
    return BackupHold{fmt::format("the loss of {} key{}", loss->keys, loss->keys == 1 ? "" : "s"), loss->until_ms};
  if (backup.notes.before.empty()) return std::nullopt;
  return BackupHold{backup.notes.before, backup.wall_ms + kHoldMs};
}

std::vector<std::string> expired_backups(std::span<const RetainedBackup> backups, const BackupSchedule& schedule) {
  std::vector<std::string> expired;
  bool has_whole_one = false;
  std::set<std::string> named;  // A restore that replaces may have failed, and needs its backup again.
  for (size_t newer_ones = 0; newer_ones < backups.size(); ++newer_ones) {
    const RetainedBackup &backup = backups[newer_ones], &newest = backups.front();
    const bool is_newest_whole_one = backup.is_whole && !std::exchange(has_whole_one, true);
    const std::optional<BackupHold> hold = hold_on(backup, newest);
    const bool is_held = hold && newest.wall_ms < hold->until_ms;
    if (is_held) named.insert(backup.notes.before.substr(backup.notes.before.rfind(' ') + 1));
    if (newer_ones == 0 || is_newest_whole_one || is_held || named.contains(backup.id)) continue;
    if (!schedule.keeps(newer_ones, newest.wall_ms - std::min(newest.wall_ms, backup.wall_ms)))
      expired.push_back(backup.id);
  }
  return expired;
}

}  // namespace cairn::server
