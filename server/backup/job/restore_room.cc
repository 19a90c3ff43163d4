#include "server/backup/job/restore_room.h"

#include <fmt/format.h>

#include "server/call/internal_commands.h"
#include "server/cluster/planner/planner_facts.h"
#include "server/node/node_admin.h"
#include "server/replica/range_status.h"
#include "storage/io/real_file_system.h"

namespace cairn::server::backup {
namespace {

// Returns the bytes that this node has for the load, with those of the tables that the restore replaces.
Result<uint64_t> free_bytes_for_restore(const BackupTask& backup_task, const RestoreLoad& space_needed) {
  CAIRN_TRY(const uint64_t free, storage::make_real_file_system()->free_bytes(backup_task.data_dir));
  return backup_task.on_loop<uint64_t>([free, space_needed](const NodeParts& node, auto done) {
    const uint64_t room_for_rows = node.admin.disk_facts().room_bytes;
    // The downloaded files do not count for the disk's budget.
    uint64_t room = std::min(free, room_for_rows + space_needed.download_bytes);
    for (const RangeId range : space_needed.replaced) {
      // A node with a full disk would not receive the FLUSHDB, so the replaced data does not count as free.
      const auto replica = node.admin.replica(range);
      if (replica && room_for_rows != 0) room += replica->tablet.amplification.total_bytes;
    }
    done(room);
  });
}

}  // namespace

Result<void> check_free_space_for_restore(BackupTask& backup_task, const RestoreLoad& space_needed) {
  // The files of emptied keyspaces leave the disk only after a while.
  constexpr uint64_t kLookMs = 250, kLooksMax = 60;
  const uint64_t needed = space_needed.row_bytes + space_needed.download_bytes;
  for (uint64_t looks = 1;; ++looks) {
    CAIRN_TRY(const uint64_t room, free_bytes_for_restore(backup_task, space_needed));
    if (needed <= room) {
      backup_task.news.set_stall_reason({});
      return {};
    }
    const std::string shortage = fmt::format("not enough free space: it needs {} bytes, and has {}", needed, room);
    if (!backup_task.job.restored.admitted) {
      return Error{ErrorCode::kNoSpace, shortage +
                                            ". Free its disk or raise its disk.budget. If the other nodes are a "
                                            "majority, you may stop it until the restore has ended"};
    }
    if (looks == kLooksMax) return Error{ErrorCode::kUnavailable, shortage};
    backup_task.news.set_stall_reason("it waits for its disk: " + shortage);
    CAIRN_TRY_VOID(sleep_unless_cancelled(kLookMs, [&] { return backup_task.go_on(); }));
  }
}

}  // namespace cairn::server::backup
