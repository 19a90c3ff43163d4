#include "server/backup/job/restore_room.h"

#include <fmt/format.h>

#include "server/call/internal_commands.h"
#include "server/cluster/planner/planner_facts.h"
#include "server/coordination/clients/command_router.h"
#include "server/node/node_admin.h"
#include "server/replica/range_status.h"
#include "server/session/hub.h"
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

using KeyspaceSizes = std::map<KeyspaceId, std::optional<uint64_t>>;  // None: the size is not known yet.

// The leaders report their sizes once a second, so this waits until the sizes have stopped changing.
Result<KeyspaceSizes> await_settled_sizes(const BackupTask& backup_task, KeyspaceSizes sizes) {
  constexpr uint64_t kLookMs = 1100, kLooksMax = 10;
  for (uint64_t looks = 0; !sizes.empty() && looks < kLooksMax; ++looks) {
    if (looks != 0) CAIRN_TRY_VOID(sleep_unless_cancelled(kLookMs, [&] { return backup_task.go_on(); }));
    const auto look = [sizes](const NodeParts& node, auto done) {
      const KeyspaceLimits* limits = node.router.hub().size_limits;
      KeyspaceSizes now = sizes;
      for (auto& [id, bytes] : now) bytes = limits != nullptr ? limits->size_of(id) : std::nullopt;
      done(std::move(now));
    };
    CAIRN_TRY(const KeyspaceSizes now, backup_task.on_loop<KeyspaceSizes>(look));
    const bool are_known = std::ranges::all_of(now, [](const auto& size) { return size.second.has_value(); });
    if (std::exchange(sizes, now) == now && are_known) break;
  }
  return sizes;
}

}  // namespace

Result<std::string> describe_exceeded_size_limits(const BackupTask& backup_task, const Directory& directory) {
  KeyspaceSizes limited;
  for (const auto& [id, record] : directory.keyspaces()) {
    if (record.limit.max_bytes != 0 && std::ranges::count(backup_task.job.restored.fenced, record.number) != 0)
      limited[id] = std::nullopt;
  }
  CAIRN_TRY(const KeyspaceSizes sizes, await_settled_sizes(backup_task, limited));
  std::string text;
  for (const auto& [id, bytes] : sizes) {
    const SizeLimit limit = directory.keyspace(id).limit;
    if (bytes && *bytes <= limit.max_bytes) continue;
    text += fmt::format("{}{} has {} and a maxmemory of {}, so it {}{}", text.empty() ? kExceedsSizeLimit : ", and ",
                        is_default(id) ? "default" : directory.keyspace(id).name,
                        bytes ? human_bytes(*bytes) : "an unknown size", human_bytes(limit.max_bytes),
                        bytes ? "" : "perhaps ",
                        limit.policy == EvictionPolicy::kNoEviction
                            ? "refuses writes that add data"
                            : fmt::format("evicts restored keys by the policy {}", to_string(limit.policy)));
  }
  return text;
}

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
