#include "server/cluster/backups/backup_schedule.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/assert.h"
#include "base/text.h"

namespace cairn::server {
namespace {
constexpr uint64_t kScheduleMinuteMs = 60'000;

std::optional<uint64_t> parse_hours_and_minutes(std::string_view text) {
  unsigned hours = 0, minutes = 0;
  if (text.size() != 5 || text[2] != ':' || !parse_whole_text(text.substr(0, 2), hours) ||
      !parse_whole_text(text.substr(3), minutes) || hours > 23 || minutes > 59)
    return std::nullopt;
  return (uint64_t{hours} * 60 + minutes) * kScheduleMinuteMs;
}
}  // namespace

Result<void> BackupSchedule::check() const {
  if (!at_ms || (every_ms != 0 && (kDayMs % every_ms == 0 || every_ms % kDayMs == 0))) return {};
  return Error{ErrorCode::kInvalidArgument,
               "a schedule with a time of day needs a period of whole days, or one that divides a day, such as 6h"};
}

// With a time of day, neither a late backup nor a manual one shifts the later backups to another time.
uint64_t BackupSchedule::due_ms(uint64_t last_ms, uint64_t since_ms) const {
  CAIRN_ASSERT(every_ms != 0);
  if (!at_ms) return std::max(last_ms == 0 ? 0 : last_ms + every_ms, since_ms);
  const uint64_t step = std::min(every_ms, kDayMs);
  const uint64_t earliest = std::max(last_ms == 0 ? 0 : last_ms + every_ms - step + 1, since_ms);
  return earliest + (*at_ms + step - earliest % step) % step;
}

bool BackupSchedule::should_retain_backup(uint64_t newer_ones, uint64_t age_ms) const {
  return (keep_last == 0 && keep_for_ms == 0) || newer_ones < keep_last || age_ms < keep_for_ms;
}

std::optional<uint64_t> parse_time_of_day(std::string_view text) {
  constexpr uint64_t kDayMs = BackupSchedule::kDayMs;
  const size_t zone = text.find_first_of("Zz+-");
  if (zone == std::string_view::npos) return std::nullopt;
  const std::optional<uint64_t> local = parse_hours_and_minutes(text.substr(0, zone));
  if (text[zone] == 'Z' || text[zone] == 'z') return zone + 1 == text.size() ? local : std::nullopt;
  const std::optional<uint64_t> offset = parse_hours_and_minutes(text.substr(zone + 1));
  if (!local || !offset) return std::nullopt;
  return (*local + (text[zone] == '-' ? *offset : kDayMs - *offset)) % kDayMs;
}

std::string time_of_day_text(uint64_t ms) {
  return fmt::format("{:02}:{:02}Z", ms / kScheduleMinuteMs / 60, ms / kScheduleMinuteMs % 60);
}

}  // namespace cairn::server
