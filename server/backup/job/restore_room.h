// Checks that a node has enough disk space for its part of a restore, and that the keyspaces fit their size limits.
#pragma once

#include "server/backup/job/backup_task.h"
#include "server/cluster/state/directory.h"

namespace cairn::server::backup {

// The disk space that a restore needs on one node.
struct RestoreLoad {
  uint64_t row_bytes = 0;              // This node's share of all replicas of the ranges that are still to be restored.
  uint64_t download_bytes = 0;         // The files of the largest of those ranges have this size.
  std::vector<RangeId> replaced = {};  // The restore is going to empty these ranges of the cluster.
};

// If space is short and the restore has changed nothing yet, returns kNoSpace, which ends the restore. Later, aborting
// would leave keyspaces empty or partial. So the node then waits a while for space, and finally returns kUnavailable,
// which passes its work to another node or attempt.
Result<void> check_free_space_for_restore(BackupTask& backup_task, const RestoreLoad& space_needed);

inline constexpr std::string_view kExceedsSizeLimit = "a size limit is exceeded: ";
// Names the keyspaces that are larger than their size limits, and what follows from that. The text begins with
// kExceedsSizeLimit, or is empty. Requires: the restore still fences the keyspaces, so that nothing is evicted yet.
Result<std::string> describe_exceeded_size_limits(const BackupTask& backup_task, const Directory& directory);

}  // namespace cairn::server::backup
