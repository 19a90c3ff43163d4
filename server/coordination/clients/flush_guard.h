// Holds a flush or the deletion of a keyspace back until a backup has its keys (docs/design/backups.md#the-backup-job).
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "server/cluster/backups/backup_catalog.h"
#include "server/cluster/state/data_plane_part.h"
#include "server/session/hub.h"

namespace cairn::server {

// Invariant: if a store has `before_flush` when a flush arrives, and the flush finds something to remove, it passes
// only after the end of a backup that has begun after it arrived, and that has all of the flushed keyspaces. The cut of
// that backup is not enough: a job that loses its cut takes another. Thread safety: on the range loop.
class FlushGuard : DataPlanePart {
 public:
  static constexpr size_t kWaitingMax = 1024;  // Further flushes at this node are refused.
  // A flush gives up when its node has had no word from the system range for this long.
  static constexpr Duration kSilenceMax = 15 * kSecond;

  struct Flush {
    std::string what;  // Names the flush in errors and in the list of backups.
    // Finds out whether the flush removes anything that is worth a backup. It runs when the node's directory is
    // current.
    std::function<void(std::function<void(bool)>)> needs_backup;
    std::function<std::vector<KeyspaceId>()> keyspaces;  // Returns the keyspaces that the flush would now affect.
    std::function<bool()> is_wanted;                     // False: the client has left.
    std::function<void(uint64_t serial)> waits_for = [](uint64_t) {};  // Is told the serial number of the backup job.
  };

  FlushGuard(const DataPlanePart& part, SessionHub& hub) : DataPlanePart(part), hub_(hub) {}

  // False: a flush may run at once. A node with a backup store has to check first, because its schedule may be stale.
  bool may_require_backup() const;
  // Whether a flush of this keyspace waits for a backup, as far as this node knows. Caches are exempt.
  bool requires_backup_of(KeyspaceId keyspace) const;
  // `done` gets +OK when the flush may run, and otherwise an error. It never runs inside this call.
  void back_up_before_flush_if_needed(Flush flush, ReplyDone done);

 private:
  const BackupCatalog& cached_backup_catalog() const;
  void request_and_await_backup(const Flush& flush, const ReplyDone& done);
  bool is_exempt(KeyspaceId keyspace) const;
  bool has_saved_keyspaces_of(const Flush& flush, const BackupCatalog::Ended& backup) const;
  void await_backup_end(uint64_t serial, const Flush& flush, const ReplyDone& done);

  SessionHub& hub_;
  size_t waiting_ = 0;
  mutable BackupCatalog catalog_;
  mutable uint64_t catalog_hash_ = 0;  // The hash of the row from which `catalog_` was decoded.
};

}  // namespace cairn::server
