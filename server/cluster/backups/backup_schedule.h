// When a store gets a backup, and which backups it keeps (docs/operating/backups.md#schedules). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"

namespace cairn::server {

// A number of 0 is not set. A backup stays if either rule keeps it, and always if there is no rule.
struct BackupSchedule {
  static constexpr uint64_t kDayMs = 86'400'000;

  uint64_t every_ms = 0, keep_last = 0, keep_for_ms = 0;
  bool before_flush = false;  // Flushes and deletions of keyspaces wait for a backup into this store.
  // The time of day, after midnight UTC, to which the periods are aligned. None: a period begins with each backup.
  std::optional<uint64_t> at_ms = {};

  Result<void> check() const;  // kInvalidArgument: the period does not fit the time of day.
  // When the backup after that of `last_ms` is due, but not before `since_ms`. A `last_ms` of 0 means that there was
  // none. Requires: `every_ms` is set.
  uint64_t due_ms(uint64_t last_ms, uint64_t since_ms) const;
  bool should_retain_backup(uint64_t newer_ones, uint64_t age_ms) const;
};

// Takes 02:30Z, or an offset such as +01:00 in place of Z. Returns milliseconds after midnight UTC.
std::optional<uint64_t> parse_time_of_day(std::string_view text);
std::string time_of_day_text(uint64_t ms);  // Returns a text such as 02:30Z.

}  // namespace cairn::server
