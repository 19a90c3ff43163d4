// Does this node's part of the job in the book of backups, and begins those of the schedules
// (docs/internals/decisions/backups.md).
#pragma once

#include "server/backup/catalog.h"
#include "server/backup/job/backup_task.h"
#include "server/backup/uploader.h"
#include "server/call/peers.h"

namespace cairn::server {
class BackgroundPool;
}

namespace cairn::server::backup {

// Thread safety: on the range loop. The work has threads of its own.
class Backups final : public SaveCommands {
 public:
  explicit Backups(NodeParts node);
  ~Backups() override;
  void stop();  // once the loop has ended

  // kInUse: another job runs. kInvalidArgument: no such store. kUnsupported: the level. kUnavailable: any other.
  void begin(BackupOrder order, std::function<void(Result<uint64_t> serial)> done);
  void set_schedule(const std::string& store, const BackupSchedule& schedule, std::function<void(Result<void>)> done);
  void list(const std::string& store, std::function<void(Result<std::vector<Summary>>)> done);  // `done` on any thread

  // Saves
  bool has_store() const override { return !node_.settings.stores.empty(); }
  void save(bool waits, ReplyDone done) override;
  uint64_t last_save_ms() const override { return catalog_.good_ms(); }

 private:
  BackgroundPool& threads();
  void change(std::function<Result<void>(BackupCatalog&)> edit, std::function<void(Result<void>)> done);
  void follow();
  void look();
  void lead();
  void go_on();
  void start(size_t share);
  void write(
      const BackupJob& at, std::optional<size_t> share, CatalogEdit edit, std::function<void()> written = [] {});

  const NodeParts node_;
  BackupCatalog catalog_;
  uint64_t catalog_hash_ = 0;
  TimerId timer_ = 0;
  bool writing_ = false;
  std::unique_ptr<BackupTask> backup_task_;  // null: there is none
  CatalogEdit outcome_;                      // of errand_; null: it still runs
  Instant told_at_ = 0, kept_at_ = 0;
  uint64_t kept_cut_ = 0;
  std::map<NodeId, Instant> silent_since_;
  std::multimap<uint64_t, ReplyDone> savers_;  // by the serial that they wait for
  Uploader uploader_;
  std::atomic<bool> stopped_ = false;
  std::unique_ptr<BackgroundPool> threads_;  // null until they are needed
};

}  // namespace cairn::server::backup
