#include "server/cli/backup/backup_choice.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "server/cli/operator/views.h"
#include "server/cluster/backups/retention.h"

namespace cairn::server {
namespace {

using nlohmann::json;

bool is_skipped_when_choosing_latest(const json& backup) { return backup.at("skipped_by_latest").get<bool>(); }

uint64_t moment_of_backup(const json& backup) { return backup.at("at_ms").get<uint64_t>(); }  // 0: it is corrupt.

std::string backup_with_moment(const json& backup) {
  return fmt::format("{} of {}", backup.at("id").get<std::string>(), timestamp_ms_cell(backup.at("at_ms")));
}

// Returns what the backup lacks of `keyspace`, or of all keyspaces if that is empty.
std::string gap_text_of(const json& backup, const std::string& keyspace) {
  if (keyspace.empty()) return backup.value("incomplete", "");
  for (const json& gap : backup.value("gaps", json::array())) {
    if (gap.at("keyspace") == keyspace) return gap.at("text").get<std::string>();
  }
  return {};
}

}  // namespace

std::string timestamp_ms_cell(const nlohmann::json& ms) {
  return ms.is_null() || ms == 0 ? "-" : seconds_cell(ms.get<uint64_t>() / 1000);
}

Result<nlohmann::json> choose_backup(const nlohmann::json& backups, const std::string& id,
                                     std::optional<uint64_t> until_ms) {
  std::string skipped;
  for (const nlohmann::json& one : backups) {
    if (one.at("id") == id) return one;
    const uint64_t at_ms = moment_of_backup(one);
    if (id != "latest" || (until_ms && (at_ms == 0 || at_ms > *until_ms))) continue;
    if (!is_skipped_when_choosing_latest(one)) return one;
    if (skipped.empty()) skipped = one.at("id").get<std::string>();
  }
  if (!skipped.empty()) return Error{ErrorCode::kNotFound, only_skipped_backups_text(skipped)};
  if (backups.empty() || !until_ms)
    return Error{ErrorCode::kNotFound, "the store has no backup " + (backups.empty() ? "yet" : id)};
  return Error{ErrorCode::kNotFound, "the store has no backup up to that time. The oldest is of " +
                                         timestamp_ms_cell(backups.back().at("at_ms"))};
}

// The first backup before a flush or another loss is the likeliest one. Later ones may contain the mistake.
std::string describe_later_backup_in_minute(const nlohmann::json& backups, uint64_t until_ms) {
  constexpr uint64_t kMinuteMs = 60'000;
  if (until_ms % kMinuteMs != 0) return {};
  const auto precedes_loss = [](const nlohmann::json& backup) {
    return backup.value("before", nlohmann::json()).is_string();
  };
  const nlohmann::json* likeliest = nullptr;
  size_t count = 0;
  for (const nlohmann::json& one : backups) {
    const uint64_t at_ms = moment_of_backup(one);
    if (at_ms <= until_ms || at_ms >= until_ms + kMinuteMs || is_skipped_when_choosing_latest(one)) continue;
    ++count;
    if (likeliest == nullptr || precedes_loss(one) || !precedes_loss(*likeliest)) likeliest = &one;
  }
  if (likeliest == nullptr) return {};
  return fmt::format(
      "--at without seconds means second 0. Backup {} was taken later in that minute{}. To restore it, give its id in "
      "place of --at{}",
      backup_with_moment(*likeliest),
      precedes_loss(*likeliest) ? ", before " + likeliest->at("before").get<std::string>() : "",
      count == 1 ? "" : fmt::format(". `cairnd backup list` shows {} more in that minute", count - 1));
}

std::string describe_incomplete_choice(const nlohmann::json& backups, const nlohmann::json& chosen,
                                       const std::string& keyspace) {
  const std::string gaps = gap_text_of(chosen, keyspace);
  if (gaps.empty()) return {};
  const auto complete = std::find_if(backups.begin(), backups.end(), [&](const nlohmann::json& one) {
    const nlohmann::json& saved = one.at("keyspaces");
    return moment_of_backup(one) != 0 && moment_of_backup(one) < moment_of_backup(chosen) &&
           !is_skipped_when_choosing_latest(one) && gap_text_of(one, keyspace).empty() &&
           (keyspace.empty() || std::count(saved.begin(), saved.end(), keyspace) != 0);
  });
  return fmt::format(
      "In this backup, {}{}", gaps,
      complete == backups.end() ? "" : ". The last complete one before it is " + backup_with_moment(*complete));
}

}  // namespace cairn::server
