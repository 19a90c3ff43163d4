// Whether a node has room for its part of a restore.
#pragma once

#include "server/backup/job/backup_task.h"

namespace cairn::server::backup {

// What a restore brings to the disk of one node.
struct RestoreLoad {
  uint64_t row_bytes = 0;              // The node gets this share of all copies of the ranges that are not written yet.
  uint64_t download_bytes = 0;         // The files of the largest of those ranges have this size.
  std::vector<RangeId> replaced = {};  // The restore is going to empty these ranges of the cluster.
};

// Before a restore has changed anything, one node without room ends it with kNoSpace: that node would be full
// afterwards, and its ranges would lack a copy. Later the keyspaces are empty or partial, and to give up would be the
// greater harm. Then the node waits a while for room, and kUnavailable leaves its work to others or to the next
// attempt.
Result<void> check_room_for_restore(BackupTask& backup_task, const RestoreLoad& load);

}  // namespace cairn::server::backup
