// An incomplete backup never counts as a complete one.
#include "server/cluster/backups/keyspace_gap.h"

#include <catch2/catch.hpp>

#include "server/cluster/backups/retention.h"

namespace cairn::server {
namespace {

TEST_CASE("the text about gaps is bounded, and names missing ranges first") {
  std::vector<KeyspaceGap> gaps(100, {.keyspace = {1}, .name = "carts", .absent_nodes = {NodeId{3}}});
  CHECK(describe_completeness({}) == "is complete");
  CHECK(describe_completeness(std::span(gaps).first(1)) ==
        "may be incomplete (keyspace carts may lack writes that only node 3 has)");
  gaps.push_back({.keyspace = {2}, .name = "cache", .missing_ranges = std::vector(1000, RangeId{7})});
  const std::string text = describe_completeness(gaps);
  CHECK_THAT(text, Catch::StartsWith("is incomplete (keyspace cache lacks") && Catch::EndsWith("and 96 more)"));
  CHECK(text.size() < 400);
}

TEST_CASE("incomplete backups never make a complete backup expire") {
  const BackupSchedule schedule = GENERATE(BackupSchedule{.keep_last = 3}, BackupSchedule{.keep_for_ms = 2500});
  std::vector<RetainedBackup> backups;
  uint64_t now_ms = 0;
  const auto back_up = [&](size_t count, bool has_gaps) {
    for (size_t i = 0; i < count; ++i) {
      now_ms += 1000;
      backups.insert(backups.begin(), {.id = std::to_string(now_ms / 1000), .wall_ms = now_ms, .has_gaps = has_gaps});
      for (const std::string& id : expired_backups(backups, schedule, {}))
        backups.erase(std::ranges::find(backups, id, &RetainedBackup::id));
    }
    std::string ids;
    for (const RetainedBackup& backup : backups) ids += backup.id + " ";
    return ids;
  };
  CHECK(back_up(5, false) == "5 4 3 ");
  CHECK(back_up(20, true) == "25 24 23 5 4 3 ");
  CHECK(back_up(3, false) == "28 27 26 ");
}

TEST_CASE("the newest intact copy of each range that the newest backup lacks stays") {
  const RangeId a{1}, b{2};
  const std::vector<RetainedBackup> backups{{.id = "newest", .has_gaps = true, .missing_ranges = {a, b}},
                                            {.id = "damaged", .has_gaps = true, .has_damaged_chunks = true},
                                            {.id = "has a", .has_gaps = true, .missing_ranges = {b}},
                                            {.id = "has an older a", .has_gaps = true, .missing_ranges = {b}},
                                            {.id = "has b", .has_gaps = true, .missing_ranges = {a}}};
  CHECK(expired_backups(backups, {.keep_last = 1}, {}) == std::vector<std::string>{"damaged", "has an older a"});
}

TEST_CASE("a backup counts as a full copy of a keyspace only if it has no gap in it") {
  const KeyspaceId flawed{2}, other{3};
  const bool is_good = GENERATE(false, true);
  const Result<std::string> outcome = is_good ? Result<std::string>("done") : Error{ErrorCode::kCorruption, "failed"};
  BackupCatalog catalog;
  REQUIRE(catalog.start_job({.store = "main"}, 1).has_value());
  catalog.finish_job_and_start_next(outcome, 1, std::vector{flawed});
  REQUIRE(catalog.start_job({.store = "main"}, 2).has_value());
  catalog.finish_job_and_start_next(outcome, 2);  // An earlier build names no keyspaces.
  catalog = BackupCatalog::decode(catalog.encode());
  CHECK_FALSE(catalog.ended.at(0).has_saved_all_of(flawed));
  CHECK(catalog.ended.at(0).has_saved_all_of(other));
  CHECK(catalog.ended.at(1).has_saved_all_of(other) == is_good);
}

}  // namespace
}  // namespace cairn::server
