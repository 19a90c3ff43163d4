#include "server/cluster/backups/backup_schedule.h"

#include <catch2/catch.hpp>

#include "server/cluster/backups/backup_catalog.h"

namespace cairn::server {
namespace {

constexpr uint64_t kScheduleHourMs = 3'600'000;
constexpr uint64_t day_and_hour(uint64_t day, uint64_t hour) { return (24 * day + hour) * kScheduleHourMs; }

TEST_CASE("a time of day needs its zone, and is kept in UTC") {
  CHECK(time_of_day_text(parse_time_of_day("02:30Z").value()) == "02:30Z");
  CHECK(time_of_day_text(parse_time_of_day("00:15+01:00").value()) == "23:15Z");
  CHECK(time_of_day_text(parse_time_of_day("23:00-05:30").value()) == "04:30Z");
  for (const char* wrong : {"", "Z", "02:30", "2:30Z", "24:00Z", "02:60Z", "02:30Zx", "02:30+1", "02:30:00Z", "-2:30Z"})
    CHECK_FALSE(parse_time_of_day(wrong).has_value());
}

TEST_CASE("backups stay at their time of day, whenever the last one was taken") {
  BackupSchedule schedule{.every_ms = day_and_hour(1, 0), .at_ms = day_and_hour(0, 2)};
  CHECK(schedule.due_ms(0, day_and_hour(10, 1)) == day_and_hour(10, 2));
  CHECK(schedule.due_ms(day_and_hour(3, 0), day_and_hour(10, 3)) == day_and_hour(11, 2));
  for (const uint64_t last_ms : {day_and_hour(10, 2), day_and_hour(10, 2) + 700, day_and_hour(11, 1)})
    CHECK(schedule.due_ms(last_ms, 1) == day_and_hour(11, 2));
  schedule.every_ms = day_and_hour(7, 0);
  CHECK(schedule.due_ms(day_and_hour(10, 2) + 700, 1) == day_and_hour(17, 2));
  schedule = {.every_ms = day_and_hour(0, 6), .at_ms = day_and_hour(0, 20)};
  CHECK(schedule.due_ms(day_and_hour(10, 3), 1) == day_and_hour(10, 8));
  CHECK(schedule.check().has_value());
  for (const uint64_t hours : {0U, 5U, 36U})
    CHECK_FALSE(BackupSchedule{.every_ms = day_and_hour(0, hours), .at_ms = 0}.check().has_value());
}

TEST_CASE("a backup that has missed its time of day runs late, but changing the time starts none") {
  BackupCatalog catalog;
  BackupSchedule schedule{.every_ms = day_and_hour(1, 0), .at_ms = 0};
  REQUIRE(catalog.set_schedule("main", schedule, day_and_hour(10, 12)).has_value());
  catalog = BackupCatalog::decode(catalog.encode());
  CHECK(catalog.most_overdue_store(day_and_hour(10, 23)) == nullptr);
  REQUIRE(catalog.start_job({.store = "main"}, day_and_hour(11, 0)).has_value());
  catalog.finish_job_and_start_next(Error{ErrorCode::kIoError, "the store is away"}, day_and_hour(11, 0));
  CHECK(catalog.stores["main"].has_failed_when_due());
  CHECK(catalog.most_overdue_store(day_and_hour(11, 1)) != nullptr);
  schedule.at_ms = day_and_hour(0, 4);
  REQUIRE(catalog.set_schedule("main", schedule, day_and_hour(11, 5)).has_value());
  CHECK(catalog.stores["main"].next_backup_due_ms() == day_and_hour(12, 4));
}

TEST_CASE("a schedule repeats an incomplete backup when the missing node is back") {
  BackupCatalog catalog;
  REQUIRE(catalog.set_schedule("main", {.every_ms = day_and_hour(1, 0)}, 1).has_value());
  catalog.stores["main"].good_ms = catalog.stores["main"].tried_ms = day_and_hour(10, 0);
  CHECK(catalog.most_overdue_store(day_and_hour(10, 1), true) == nullptr);
  catalog.notes["main"].awaits_node = true;
  catalog = BackupCatalog::decode(catalog.encode());
  CHECK(catalog.most_overdue_store(day_and_hour(10, 1), false) == nullptr);
  CHECK(catalog.most_overdue_store(day_and_hour(10, 0) + 1000, true) == nullptr);
  CHECK(catalog.most_overdue_store(day_and_hour(10, 1), true) != nullptr);
  REQUIRE(catalog.set_schedule("main", {}, day_and_hour(10, 1)).has_value());
  CHECK(catalog.most_overdue_store(day_and_hour(10, 1), true) == nullptr);
}

}  // namespace
}  // namespace cairn::server
