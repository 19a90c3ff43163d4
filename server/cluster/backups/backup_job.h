// The work on a store that is under way, and who does what of it (docs/internals/decisions/backups.md). Pure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/types.h"
#include "server/cluster/backups/census.h"
#include "server/cluster/state/restore_fence.h"

namespace cairn::server {

struct BackupOrder {
  enum class Kind : uint8_t { kCreate, kVerify, kDelete, kRestore };
  Kind kind = Kind::kCreate;
  std::string store = {};
  std::string backup = {};             // its id. Empty: the newest; a new one gets its id at the start
  std::string keyspace = {}, as = {};  // to restore only this one, perhaps under another name
  bool deep = false, users = false;
};
std::string_view to_string(BackupOrder::Kind kind);

struct BackupJob {
  // Every stage can be repeated after a failure. The numbers are stored.
  enum class Stage : uint8_t {
    kOpen,     // The leader of group 0 opens the store.
    kMeasure,  // Each node reports the size of its share.
    kAdmit,    // The leader checks the room, or makes the keyspaces.
    kCopy,     // Each node copies its share.
    kFinish,   // The leader ends the job.
    kProve,    // Between kCopy and kFinish of a restore with a fence: the leader takes a census of the cluster.
  };
  struct Part {
    RangeId range;
    std::vector<NodeId> able;  // nodes that could copy it
    uint64_t copies = 1;       // so many of them must; 0: all that are left
  };
  struct Share {
    NodeId node;
    std::vector<RangeId> ranges = {};  // none: they have gone to others
    bool done = false;                 // with this stage
    uint64_t bytes = 0, moved = 0;
  };
  // What a restore keeps from one attempt to the next.
  struct Restored {
    bool admitted = false;              // The keyspaces are made, and may have keys by now.
    std::vector<uint64_t> fenced = {};  // databases; none below kSafetyLevel, and none after the proof
    uint64_t epoch = 0;                 // It rises whenever a worker loses its right to write.
    std::vector<RangeId> ranges = {};   // These ranges of the backup have been written.
    Census census = {};                 // The census counts the written keys, by the cluster's databases.
  };
  static constexpr uint64_t kAttemptsMax = 5, kRestoreAttemptsMax = 50;

  uint64_t serial = 0;
  BackupOrder order;
  uint64_t began_ms = 0;
  Stage stage = Stage::kOpen;
  uint64_t attempt = 1;
  uint64_t cut = 0;  // 0: none
  std::vector<Part> parts = {};
  std::vector<Share> shares = {};
  uint64_t bytes = 0, moved = 0;  // of the leader's stage
  std::string trouble = {};       // why a node has last given up
  Restored restored = {};

  std::string id() const { return "backup-" + std::to_string(serial); }
  std::string text() const;
  bool is_shared() const { return stage == Stage::kMeasure || stage == Stage::kCopy; }
  std::pair<uint64_t, uint64_t> progress() const;  // bytes: moved, and all
  bool can_be_cancelled() const { return stage != Stage::kFinish || order.kind == BackupOrder::Kind::kRestore; }
  RestoreFence fence() const;  // without databases: there is none
  bool has_restored(RangeId range) const;

  void admit_restore(std::vector<uint64_t> fenced_databases);
  void note_restored(RangeId range, const Census& census);  // A range counts once, however often it is noted.
  void end_proof();
  void open(uint64_t of_cut, std::vector<Part> all);
  void tell(size_t share, uint64_t has_moved, uint64_t of_bytes);
  void finish_share(size_t share, uint64_t has_moved, uint64_t of_bytes);
  void begin_again(std::string why);
  // The node does no more in this attempt, and others get what it has not copied. If there are none, the next attempt
  // begins.
  void drop(NodeId node, std::string why);

 private:
  void share_out();
  void advance();
};

}  // namespace cairn::server
