// The backup catalog: the schedule of each store, the job that runs, and how the last jobs have ended. It is the row
// `b` of the system range (docs/internals/formats/backups.md). Pure.
//
// Invariant: at most one job runs, and each job gets a higher serial than all earlier ones.
#pragma once

#include <map>
#include <optional>

#include "base/result.h"
#include "server/cluster/backups/backup_job.h"
#include "server/cluster/backups/backup_schedule.h"

namespace cairn::server {

class Directory;

struct BackupCatalog {
  struct Store {
    BackupSchedule schedule;
    uint64_t scheduled_ms = 0;           // When the schedule got a period, or another time of day.
    uint64_t good_ms = 0, tried_ms = 0;  // The moment of the newest good backup, and the end of the last attempt.
    std::string failure;                 // Why the last attempt has failed. Empty: it has saved what was available.
    uint64_t counted_ms = 0;             // The time of the newest backup that counted and checksummed all keys.
    uint64_t unswept = 0;                // The number of backups deleted since unreferenced chunks were last removed.
    // Set while the backup of `good_ms` lacks ranges: the moment of the newest one that has all, or 0.
    std::optional<uint64_t> all_ranges_ms = {};
    bool was_cancelled = parse_backup_cancellation(failure);  // This is not stored, but derived from `failure`.

    uint64_t last_save_ms() const { return all_ranges_ms.value_or(good_ms); }
    // Whether keys have moved at this time, after the store's newest backup, and no backup was tried since.
    bool is_outdated_by(uint64_t moved_ms) const { return good_ms != 0 && std::max(good_ms, tried_ms) < moved_ms; }
    uint64_t next_backup_due_ms() const;  // When the next scheduled backup is due. 0: never.
    uint64_t retry_ms() const;            // When a failed or incomplete backup may be repeated.
    // Whether a scheduled backup has failed. A manual one between two scheduled ones says nothing about the schedule.
    bool has_failed_when_due() const;
    bool overdue(uint64_t now_ms) const;
    // Whether a backup job should finish by removing unreferenced chunks, after it has deleted `deleted` old backups
    // and left `kept`.
    bool needs_chunk_garbage_collection(uint64_t deleted, uint64_t kept) const;
  };
  // Further facts about a store. An old stored catalog has none.
  struct StoreNotes {
    // The keys that the store's newest backup lacks, as Census::describe_unreadable_keys() names them.
    std::string lacks;
    std::string place;         // Where the store's newest backup was written.
    std::string gaps = {};     // describe_gaps() of the newest backup that `latest` may choose.
    bool awaits_node = false;  // A gap awaits a node, or ranges are missing. The schedule repeats such a backup.
  };
  struct Ended {
    uint64_t serial = 0;
    BackupOrder order;
    uint64_t ended_ms = 0;
    bool good = false;
    std::string text;
    uint64_t bytes = 0;  // The bytes that the job has moved.
    // If the job has stored a backup, even without being good: the keyspaces that have gaps or unreadable keys in it.
    std::optional<std::vector<KeyspaceId>> flawed_keyspaces = {};
    // The following fields are not stored, but derived from `text`.
    bool was_cancelled = !good && parse_backup_cancellation(text);
    std::string retention_failure = std::string(parse_retention_failure(text));  // Empty: there was none.

    bool has_saved_all_of(KeyspaceId keyspace) const;
  };
  // A backup that a FLUSHDB or FLUSHALL is waiting for, queued behind the running job.
  struct Queued {
    std::string store, before;
  };
  static constexpr size_t kEndedKept = 20;
  static constexpr uint64_t kCensusEveryMs = 3'600'000;  // Scheduled backups read all keys at most so often.

  uint64_t last_serial = 0;
  std::map<std::string, Store> stores;
  std::optional<BackupJob> job;
  std::vector<Ended> ended;  // The last kEndedKept jobs and up to five older restores, oldest first.
  std::map<std::string, StoreNotes> notes;
  // Invariant: set only while a job runs. It starts when that job ends, with the next serial number.
  std::optional<Queued> queued;

  Result<void> start_job(BackupOrder order, uint64_t now_ms);  // Starts a job. kInUse: another one runs.
  // Moves the running job, if any, to `ended`. If it was the successful safety backup of a restore, the restore resumes
  // instead. `flawed_keyspaces` is as in Ended.
  void finish_job_and_start_next(Result<std::string> outcome, uint64_t now_ms,
                                 std::optional<std::vector<KeyspaceId>> flawed_keyspaces = {});
  // Ends the running job with this error, unless it is a restore that has to be undone first.
  void fail_or_undo_job(Error error, uint64_t now_ms);
  // Ends a restore whose undo is complete. `flaws` says what the old data lacks, if anything.
  void finish_undo(const std::string& flaws, uint64_t now_ms);
  // kInUse: the schedule has `before_flush`, and so has that of another store. See also BackupSchedule::check().
  Result<void> set_schedule(const std::string& store, const BackupSchedule& schedule, uint64_t now_ms);
  const std::string* store_for_pre_flush_backup() const;  // The store with `before_flush`, or null.
  // Returns the serial of a backup that has not begun before this call, or 0 if flushes need none.
  uint64_t request_backup_before_flush(const std::string& what, uint64_t now_ms);
  // Whether a scheduled backup may skip counting and checksumming all keys.
  bool can_skip_key_counting(const std::string& store, uint64_t now_ms) const;
  bool has_ended(uint64_t serial) const { return serial <= last_serial && !(job && job->serial == serial); }
  // The store whose scheduled backup has been due for longest, or null if none is due. Once all nodes answer, a backup
  // that is incomplete because one did not is repeated before its period ends. A key move that has ended at `moved_ms`
  // makes a backup due in each store that has one.
  const std::string* most_overdue_store(uint64_t now_ms, bool all_nodes_answer = false, uint64_t moved_ms = 0) const;
  const Ended* find_ended_job(uint64_t serial) const;
  uint64_t good_ms() const;  // The moment of the newest backup with all ranges in any store.
  bool has_backups_in(const std::string& store, const std::string& place) const;
  // Whether the job still waits for the step that a worker began when the job looked like `job_at_step_start`. If the
  // worker copies a set of ranges, `share` is the index of that set in BackupJob::shares.
  bool job_still_awaits_step(const BackupJob& job_at_step_start, std::optional<size_t> share) const;

  std::string encode() const;
  static BackupCatalog decode(std::string_view row);  // An empty row gives an empty catalog.
  static BackupCatalog of(const Directory& directory);
};

}  // namespace cairn::server
