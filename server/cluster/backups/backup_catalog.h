// The row `b` of the system range: schedules, the job, and how the last ones have ended
// (docs/internals/formats/backups.md). Pure.
#pragma once

#include <map>
#include <optional>

#include "base/result.h"
#include "server/cluster/backups/backup_job.h"

namespace cairn::server {

class Directory;

// 0: not chosen. A backup stays if either rule keeps it, and always if there is no rule.
struct BackupSchedule {
  uint64_t every_ms = 0, keep_last = 0, keep_for_ms = 0;
  bool keeps(uint64_t newer_ones, uint64_t age_ms) const;
};

struct BackupCatalog {
  struct Store {
    BackupSchedule schedule;
    uint64_t scheduled_ms = 0;           // since then it has had an `every`
    uint64_t good_ms = 0, tried_ms = 0;  // the moment of the newest backup; when the last try has ended
    std::string failure;                 // of that try

    uint64_t next_ms() const;  // 0: never
    bool overdue(uint64_t now_ms) const;
  };
  // What else is known of a store. A node of level 13 drops this when it changes the row.
  struct StoreNotes {
    std::string lacks;  // Census::unreadable_text() of its newest backup
    std::string place;  // where that backup was written
  };
  struct Ended {
    uint64_t serial = 0;
    BackupOrder order;
    uint64_t ended_ms = 0;
    bool good = false;
    std::string text;
    uint64_t bytes = 0;  // that were moved
  };
  static constexpr size_t kEndedKept = 20;

  uint64_t last_serial = 0;
  std::map<std::string, Store> stores;
  std::optional<BackupJob> job;
  std::vector<Ended> ended;  // the last one last
  std::map<std::string, StoreNotes> notes;

  Result<void> begin(BackupOrder order, uint64_t now_ms);         // kInUse: there is a job
  void end(const Result<std::string>& outcome, uint64_t now_ms);  // Requires: there is one.
  void set_schedule(const std::string& store, const BackupSchedule& schedule, uint64_t now_ms);
  const std::string* due(uint64_t now_ms) const;  // the store that has waited longest; null: none
  const Ended* find_ended(uint64_t serial) const;
  uint64_t good_ms() const;  // of any store
  bool has_backups_in(const std::string& store, const std::string& place) const;
  // Whether the job still waits for the step that began when it was `then`. `share`: that of the worker, if any.
  bool waits_for(const BackupJob& then, std::optional<size_t> share) const;

  std::string encode() const;
  static BackupCatalog decode(std::string_view row);  // An empty row is a new book.
  static BackupCatalog of(const Directory& directory);
};

}  // namespace cairn::server
