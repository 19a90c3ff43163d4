#include "server/cluster/backups/retention.h"

#include <catch2/catch.hpp>

#include "server/cluster/backups/backup_corruption.h"

using namespace cairn;
using namespace cairn::server;

namespace {

constexpr uint64_t kBackupDayMs = 86'400'000;

// A store that gets backups as the job makes them.
struct RetainingStore {
  BackupSchedule schedule{.keep_last = 2};
  std::vector<RetainedBackup> backups;  // The newest comes first.
  BackupCatalog catalog;
  KeysByDatabase last_keys;
  uint64_t now_ms = kBackupDayMs, serial = 0;

  std::string back_up(const KeysByDatabase& keys, RetentionNotes notes = {}) {
    now_ms += 300'000;
    if (!backups.empty())
      notes.losses =
          updated_mass_deletion_holds(backups.front(), keys_lost_in_mass_deletion(last_keys, keys, {9}), now_ms);
    last_keys = keys;
    backups.insert(backups.begin(), {std::to_string(++serial), now_ms, !notes.skipped_census, notes});
    for (const std::string& id : expired_backups(backups, schedule, backups_held_after_restores(catalog, "main")))
      backups.erase(std::ranges::find(backups, id, &RetainedBackup::id));
    run_job({.store = "main"}, std::string("complete"));
    return backups.front().id;
  }
  void run_job(const BackupOrder& order, Result<std::string> outcome) {
    REQUIRE(catalog.start_job(order, now_ms).has_value());
    catalog.finish_job_and_start_next(std::move(outcome), now_ms);
    catalog = BackupCatalog::decode(catalog.encode());
  }
  void fail_to_restore(const std::string& store, const std::string& id) {
    run_job({.kind = BackupOrder::Kind::kRestore, .store = store, .backup = id}, Error{ErrorCode::kInUse, "cancelled"});
  }
  bool has(const std::string& id) const { return std::ranges::count(backups, id, &RetainedBackup::id) != 0; }
};

}  // namespace

TEST_CASE("a loss is large if a database that is no cache loses more than half of its keys") {
  CHECK(keys_lost_in_mass_deletion({{0, 100}}, {{0, 50}}, {}) == 0);
  CHECK(keys_lost_in_mass_deletion({{0, 100}}, {{0, 49}}, {}) == 51);
  CHECK(keys_lost_in_mass_deletion({{0, 1'000'000}, {3, 10}}, {{0, 1'000'000}}, {}) == 10);
  CHECK(keys_lost_in_mass_deletion({{0, 5}, {3, 10}}, {{0, 5}, {4, 10}}, {3}) == 0);
}

TEST_CASE_METHOD(RetainingStore, "the last backup before a loss stays for seven days after the loss is seen") {
  const std::string older = back_up({{0, 1000}}), last = back_up({{0, 1000}});
  now_ms += 30 * kBackupDayMs;
  for (const uint64_t keys : {0U, 1U, 2000U, 2000U}) back_up({{0, keys}});
  CHECK((has(last) && !has(older) && backups.size() == 3));
  CHECK(retention_hold_for(backups.back(), backups.front(), {})->before == "the loss of 1000 keys");
  now_ms += 6 * kBackupDayMs;
  back_up({{0, 2000}});
  CHECK(has(last));
  now_ms += kBackupDayMs;
  back_up({{0, 2000}});
  CHECK(backups.size() == 2);
}

TEST_CASE_METHOD(RetainingStore,
                 "small losses of keys, and losses in a cache, do not displace the backup kept for a large loss") {
  const std::string last = back_up({{0, 1000}});
  for (int round = 0; round < 20; ++round) {
    back_up({{1, 3}, {9, 1'000'000}});
    back_up({});
  }
  CHECK(has(last));
  CHECK(backups.size() <= schedule.keep_last + kLossesHeldMax);
}

TEST_CASE_METHOD(RetainingStore,
                 "the backup before the newest loss of keys is kept, even if earlier losses were larger") {
  for (size_t round = 0; round < kLossesHeldMax; ++round) {
    back_up({{0, 1000}});
    back_up({});
  }
  const std::string last = back_up({{0, 999}});
  for (int round = 0; round < 5; ++round) back_up({});
  CHECK(has(last));
  CHECK(backups.size() == schedule.keep_last + kLossesHeldMax);
}

TEST_CASE_METHOD(RetainingStore, "the backup that a restore has asked for stays for seven days, through many jobs") {
  const std::string namesake = back_up({{0, 10}}), wanted = back_up({{0, 10}});
  fail_to_restore("far", namesake);
  fail_to_restore("main", wanted);
  const uint64_t until_ms = now_ms + kHoldMs;
  for (size_t round = 0; round < 3 * BackupCatalog::kEndedKept; ++round) back_up({{0, 10}});
  CHECK((has(wanted) && !has(namesake)));
  const auto hold = retention_hold_for(backups.back(), backups.front(), backups_held_after_restores(catalog, "main"));
  CHECK((hold && hold->before.empty() && hold->until_ms == until_ms));
  now_ms = until_ms;
  back_up({{0, 10}});
  CHECK((!has(wanted) && catalog.ended.size() == BackupCatalog::kEndedKept));
}

TEST_CASE_METHOD(RetainingStore, "restores hold five backups at most, and a repeated one counts once") {
  for (size_t round = 0; round < 4 * kRestoreSourcesHeldMax; ++round) fail_to_restore("main", back_up({{0, 10}}));
  const std::string repeated = backups.front().id;
  for (size_t round = 0; round < 2 * BackupCatalog::kEndedKept; ++round) {
    back_up({{0, 10}});
    fail_to_restore("main", repeated);
  }
  CHECK(backups.size() == schedule.keep_last + kRestoreSourcesHeldMax);
  CHECK(catalog.ended.size() < BackupCatalog::kEndedKept + kRestoreSourcesHeldMax);
}

TEST_CASE_METHOD(RetainingStore, "a corrupt newest backup is reported until the next one, through many other jobs") {
  const auto run_other_jobs = [&] {
    for (size_t round = 0; round < 2 * BackupCatalog::kEndedKept; ++round)
      run_job({.store = "far"}, std::string("complete"));
  };
  const auto corruption = [&] { return jobs_of_newest_backup(catalog, "main").corruption(); };
  back_up({{0, 10}});
  const BackupOrder verify{
      .kind = BackupOrder::Kind::kVerify, .store = "main", .backup = catalog.ended.back().order.backup};
  run_other_jobs();
  run_job(verify, Error{ErrorCode::kUnavailable, "the store does not answer"});
  CHECK(corruption().empty());
  run_job(verify, Error{ErrorCode::kCorruption, "a chunk is corrupt"});
  CHECK(corruption() == "a chunk is corrupt");
  run_other_jobs();
  CHECK(corruption() == "a chunk is corrupt");
  back_up({{0, 10}});
  CHECK(corruption().empty());
}

TEST_CASE_METHOD(RetainingStore, "a restore finds corruption too, also in the backup that a deletion has left newest") {
  using enum BackupOrder::Kind;
  const auto next_backup = [&] {
    back_up({{0, 10}});
    return catalog.ended.back().order.backup;
  };
  const std::string older = next_backup(), newer = next_backup();
  const auto is_reported_after = [&](BackupOrder::Kind kind, const std::string& backup, bool succeeds) {
    run_job({.kind = kind, .store = "main", .backup = backup},
            succeeds ? Result<std::string>("done") : Error{ErrorCode::kCorruption, "a chunk is corrupt"});
    return !jobs_of_newest_backup(catalog, "main").corruption().empty();
  };
  CHECK(!is_reported_after(kVerify, older, false));
  CHECK(is_reported_after(kRestore, newer, false));
  CHECK(is_reported_after(kRestore, newer, true));
  CHECK(!is_reported_after(kDelete, newer, true));
  CHECK(is_reported_after(kVerify, older, false));
  CHECK(is_reported_after(kVerify, "another", true));
  CHECK(!is_reported_after(kVerify, older, true));
}

TEST_CASE_METHOD(RetainingStore, "every backup before a flush stays for seven days") {
  for (int round = 0; round < 10; ++round) {
    back_up({{0, 10}}, {.before = "FLUSHALL"});
    back_up({});
  }
  CHECK(backups.size() == 11);
  CHECK(backups.front().notes.losses.empty());
  now_ms += 7 * kBackupDayMs;
  back_up({});
  CHECK(backups.size() == 2);
}

TEST_CASE_METHOD(RetainingStore, "backups without a key count do not displace the newest one that has a count") {
  const std::string counted = back_up({{0, 10}});
  for (int round = 0; round < 5; ++round) back_up({{0, 10}}, {.skipped_census = true});
  CHECK((has(counted) && backups.size() == 3));
  back_up({{0, 10}});
  CHECK(backups.size() == 2);
}

TEST_CASE("garbage collection reads a bounded number of manifests per backup, however many backups are kept") {
  for (const uint64_t kept : {2U, 288U, 8640U}) {
    BackupCatalog::Store store;
    uint64_t read = 0;
    for (uint64_t backup = 0; backup < 10 * kept; ++backup) {
      const bool sweeps = store.needs_chunk_garbage_collection(1, kept);
      read += sweeps ? kept : 0;
      store.unswept = sweeps ? 0 : store.unswept + 1;
    }
    CHECK((read > 0 && read <= 12 * 10 * kept));
  }
  CHECK_FALSE(BackupCatalog::Store().needs_chunk_garbage_collection(0, 288));
}

TEST_CASE("waiting flushes share one safety backup, which runs before any other job") {
  BackupCatalog catalog;
  CHECK(catalog.request_backup_before_flush("FLUSHALL", 1) == 0);
  REQUIRE(catalog.set_schedule("main", {.before_flush = true}, 1).has_value());
  CHECK_FALSE(catalog.set_schedule("far", {.before_flush = true}, 1).has_value());
  CHECK(catalog.request_backup_before_flush("FLUSHALL", 1) == 1);
  CHECK(catalog.request_backup_before_flush("FLUSHDB", 2) == 2);
  catalog = BackupCatalog::decode(catalog.encode());
  CHECK(catalog.request_backup_before_flush("FLUSHDB", 3) == 2);
  catalog.finish_job_and_start_next(std::string("complete"), 4);
  CHECK((catalog.has_ended(1) && !catalog.has_ended(2) && !catalog.queued));
  CHECK(catalog.job->order.before == "FLUSHDB");
}

TEST_CASE("a replacing restore keeps its fence during the safety backup, and empties nothing before that ends") {
  BackupCatalog catalog;
  REQUIRE(catalog.start_job({.kind = BackupOrder::Kind::kRestore, .backup = "old", .replace = true}, 1).has_value());
  catalog.job->fence_databases_and_begin_copy({7});
  catalog.job->pause_restore_for_safety_backup("main", 2);
  CHECK(RestoreFence::of_row(catalog.encode()).databases == std::vector<uint64_t>{7});
  catalog = BackupCatalog::decode(catalog.encode());

  BackupCatalog failed = catalog;
  failed.finish_job_and_start_next(Error{ErrorCode::kIoError, "no room"}, 3);
  CHECK((!failed.job && failed.ended.back().order.backup == "old"));
  CHECK(failed.ended.back().text.starts_with("nothing was replaced"));

  catalog.finish_job_and_start_next(std::string("complete"), 3);
  CHECK((catalog.job->stage == BackupJob::Stage::kEmpty && catalog.job->order.replace && catalog.ended.empty()));
  const std::string emptying = catalog.job->restore_write_fence().import;
  catalog.job->restart_after_keyspaces_emptied();
  CHECK((catalog.job->restore_write_fence().import != emptying && !catalog.job->must_save_first()));
}
