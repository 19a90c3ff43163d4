// Decides by its size whether a log entry fits on a disk (docs/design/storage.md, "Admission"). Pure.
//
// An entry cannot be taken back once it is in the log. If it uses up the reserve, no flush can shorten the log any
// more, and deletions wait behind it forever. So its size is checked before it is proposed.
#pragma once

#include <cstdint>
#include <string_view>

#include "server/commands/rows/storage_refusal.h"

namespace cairn::server {

// The bytes that a node's disk can still take, as DiskKeeper measures them.
struct DiskRoom {
  uint64_t writes = UINT64_MAX;
  uint64_t deletions = UINT64_MAX;  // Deletions may also use their part of the reserve, so this is at least `writes`.

  // The largest entry that a follower stores. It leaves space for the flush that frees the entry's log segment.
  uint64_t entry_bytes_max() const { return deletions / 2; }
  friend bool operator==(const DiskRoom&, const DiskRoom&) = default;
};

// What an evaluation wants to write.
struct EntryEffects {
  std::string_view operations = {};
  uint64_t staged_bytes = 0;  // Long strings or bulk rows, which enter the log before the operations.
  bool took_room = false;     // See CacheState::took_room.
};

// What a command is about to add to the log.
struct EntryDemand {
  enum class Kind : uint8_t {
    kDeletes,  // It may free space, so it runs on a full disk too.
    kAdds,
    kFinishes,  // A script adds data. It may have deleted before, as a worker does that takes a job from a queue.
    kStages,    // It adds data in many small entries, each of which is admitted again.
  };
  Kind kind = Kind::kDeletes;
  uint64_t bytes = 0;
};

// The entry is admitted if it neither waits nor is refused.
struct EntryVerdict {
  StorageRefusal refusal = StorageRefusal::kNone;
  bool waits = false;

  bool is_refusal() const { return refusal != StorageRefusal::kNone; }
};

// The part of a disk that one leading node may use. All nodes may write to that disk at the same time, and none knows
// what the others have in flight. Each therefore keeps its uncommitted entries within 3/8 of an equal share. A byte
// needs space in the log, in an SSTable and in a compaction.
class RoomShare {
 public:
  RoomShare(DiskRoom room, uint64_t nodes) : room_(room), window_(room.writes / kWindowsInShare / nodes) {}

  // True: so many uncommitted bytes are certainly admitted. Unlike the other functions, it needs no division.
  static bool is_ample(uint64_t room_bytes, uint64_t nodes, uint64_t bytes) {
    return bytes * kWindowsInShare * nodes <= room_bytes;
  }

  bool is_too_large(const EntryDemand& entry) const {
    if (entry.kind == EntryDemand::Kind::kDeletes) return entry.bytes > room_.deletions / kCopiesOnDisk;
    return entry.bytes > (entry.kind == EntryDemand::Kind::kStages ? room_.writes / kCopiesOnDisk : 4 * window_);
  }

  struct Uncommitted {
    uint64_t of_node = 0, of_range = 0;
    uint64_t ranges = 1;  // The number of replicas on the node.
  };
  // A range without uncommitted entries has priority, so that a busy one cannot starve it. Its small entries never
  // wait, so that a range without a quorum cannot stop all others.
  bool must_wait(uint64_t bytes, const Uncommitted& uncommitted) const {
    if (uncommitted.of_range > 0) return uncommitted.of_node > window_;
    return uncommitted.of_node > 2 * window_ && bytes > window_ / uncommitted.ranges;
  }

 private:
  static constexpr uint64_t kWindowsInShare = 16, kCopiesOnDisk = 3;

  DiskRoom room_;
  uint64_t window_;
};

}  // namespace cairn::server
