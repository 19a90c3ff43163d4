// The state machine of one job that creates, verifies, deletes or restores a backup
// (docs/design/backups.md#the-backup-job). The leader of the system range does some stages alone. For the others, each
// node gets a share of the ranges. The job is stored in the BackupCatalog, so another leader can go on with it. Pure.
//
// Invariant: `attempt` and `restored.epoch` never fall, and a new attempt keeps all of `restored`.
// Invariant: a restored range counts once in `restored.census`, however often it is copied.
// Invariant: a restore empties its keyspaces only after a backup that was taken behind its fence is complete.
// Invariant: a restore that can be undone writes only while clients get LOADING, and they get it until the job ends.
//
// A restore that replaces goes through the stages three times, and keeps its fence from the first kAdmit on:
// 1. kOpen, kMeasure and kAdmit check the restore, and raise the fence.
// 2. With another `order`, kOpen to kFinish make a backup.
// 3. kHide and kEmpty follow, and then all stages of the restore.
// If a restore fails or is cancelled after it has begun to write, it is undone: step 3 runs again, with the backup of
// step 2 as its `order`. A restore that replaces nothing is undone when kEmpty has ended.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/types.h"
#include "server/cluster/backups/census.h"
#include "server/cluster/backups/stored_phrases.h"
#include "server/cluster/state/restore_fence.h"

namespace cairn::server {

// What an operator or a schedule has asked for.
struct BackupOrder {
  enum class Kind : uint8_t { kCreate, kVerify, kDelete, kRestore };
  Kind kind = Kind::kCreate;
  std::string store = {};
  // The id of the backup. Empty means the newest one. A new backup gets its id when its job begins.
  std::string backup = {};
  std::string keyspace = {}, as = {};  // A restore may take only `keyspace`, and may give it the new name `as`.
  bool deep = false, users = false;
  // Old stored jobs lack the following fields.
  bool replace = false;       // A restore saves and empties the keyspaces that exist.
  bool skips_census = false;  // A backup need not read its keys.
  std::string before = {};    // What waits for a backup, such as "FLUSHALL". Empty: nothing does.
  // A restore may replace a keyspace although the backup lacks some of its ranges.
  bool allows_missing_ranges = false;
};
std::string_view to_string(BackupOrder::Kind kind);
std::string new_backup_id(uint64_t now_ms, uint64_t serial);

struct BackupJob {
  // Every stage can be repeated after a failure. The numbers are stored.
  enum class Stage : uint8_t {
    kOpen,     // The leader of the system range opens the store.
    kMeasure,  // Each node reports the size of the ranges that are assigned to it.
    kAdmit,    // The leader checks that there is enough space, or creates the keyspaces of a restore.
    kCopy,     // Each node copies the ranges that are assigned to it.
    kFinish,   // The leader ends the job.
    // Verifies a restore by a count and a digest of the cluster's keys. This stage comes between kCopy and kFinish, and
    // only if the restored databases were closed to other writers.
    kProve,
    kEmpty,  // The leader empties the keyspaces that a restore replaces.
    // The leader closes the keyspaces to readers too, and makes sure that every range knows that. This stage comes
    // before kEmpty and kCopy if the restore can be undone.
    kHide,
  };
  // One range that the job has to copy.
  struct Part {
    RangeId range;
    std::vector<NodeId> able;  // The nodes that could copy the range.
    uint64_t copies = 1;       // How many of the able nodes must copy the range. 0: all of them.
  };
  // The ranges that one node works on.
  struct Share {
    NodeId node;
    std::vector<RangeId> ranges = {};  // Empty: the node was dropped, and its ranges have gone to others.
    bool done = false;                 // The node has finished the present stage.
    uint64_t bytes = 0, moved = 0;
    std::string waits_for = {};  // Why the node's worker cannot continue, in its own words. Empty: it can.
  };
  // What a restore keeps from one attempt to the next.
  struct Restored {
    bool admitted = false;  // The keyspaces are made, and may have keys by now.
    // The databases that refuse all writes but those of this restore. The list is empty after the restore has been
    // verified, and in an old stored job that began without a fence.
    std::vector<uint64_t> fenced = {};
    // This number rises to revoke the right of earlier workers to write, so that their late writes are refused.
    uint64_t epoch = 0;
    std::vector<RangeId> ranges = {};  // These ranges of the backup have been written.
    Census census = {};  // The count and the digest of the keys restored so far, for each database of the cluster.
    // The following fields exist from the format level kLoadsLevel on.
    bool can_be_undone = false;          // The restore was admitted at that level.
    std::vector<uint64_t> targets = {};  // The databases that get the keys of the backup.
    bool is_hidden = false;              // Clients get LOADING in the fenced databases.
    bool must_empty = false;             // kEmpty comes before kCopy.
    bool has_written = false;            // Keys may have changed, so a failure has to be undone.
  };
  // The progress of the safety backup that a restore takes before it replaces existing keys.
  struct Replacement {
    std::optional<BackupOrder> paused = {};  // The order of the restore, while `order` is that of the backup.
    uint64_t earlier_attempts = 0;           // The number of attempts before the safety backup began.
    std::string saved_as = {};               // The id of the backup, once it is complete.
    std::string absent = {};                 // Cut::describe_absent_replicas() of the replaced keyspaces.
    // The names of the keyspaces that this restore has created. No absent replica has earlier writes to them.
    std::vector<std::string> created = {};
    // The following fields exist from kLoadsLevel on.
    std::string saved_in = {};  // The store that has the backup.
    // The restore makes rules for these prefixes, and deletes the keys that have one from these other databases.
    std::vector<std::string> prefixes = {};
    std::vector<uint64_t> prefix_databases = {};
  };
  struct Undo {
    std::optional<BackupOrder> order = {};  // The order of the restore, from the moment at which it has failed.
    std::string cause = {};                 // Why it has failed.
  };
  static constexpr uint64_t kAttemptsMax = 5, kRestoreAttemptsMax = 50;

  uint64_t serial = 0;
  BackupOrder order;
  uint64_t began_ms = 0;
  Stage stage = Stage::kOpen;
  uint64_t attempt = 1;
  uint64_t cut = 0;  // The id of the cluster-wide snapshot (the cut) that the job reads. 0: none.
  std::vector<Part> parts = {};
  std::vector<Share> shares = {};
  uint64_t bytes = 0, moved = 0;  // The progress of the stage that the leader does alone.
  std::string trouble = {};       // The reason why a node last failed to copy its ranges.
  Restored restored = {};
  Replacement replacement = {};
  Undo undo = {};
  std::string waits_for = {};  // As Share::waits_for, in a stage that the leader does alone.

  std::string id() const { return "backup-" + std::to_string(serial); }
  const BackupOrder& ordered() const {
    if (undo.order) return *undo.order;
    return replacement.paused ? *replacement.paused : order;
  }
  bool is_being_undone() const { return undo.order.has_value(); }
  std::string description() const;
  bool is_shared() const { return stage == Stage::kMeasure || stage == Stage::kCopy; }
  // Returns the bytes that are moved so far, and the total.
  std::pair<uint64_t, uint64_t> moved_and_total_bytes() const;
  std::vector<std::string> blocking_reasons() const;  // What its workers have said that they wait for.
  bool can_be_cancelled() const {
    return stage != Stage::kFinish || is_being_undone() ||
           (order.kind == BackupOrder::Kind::kRestore && !restored.can_be_undone);
  }
  // Returns the databases that only this restore may write to. There may be none.
  RestoreFence restore_write_fence() const;
  bool has_restored(RangeId range) const;

  // A later call may close fewer databases.
  void fence_databases_and_begin_copy(std::vector<uint64_t> fenced_databases);
  void record_created_keyspaces(const std::vector<std::string>& names);
  bool has_created(const std::string& keyspace) const;
  bool must_save_first() const { return order.replace && replacement.saved_as.empty(); }
  // Starts the safety backup. Requires: must_save_first(), and other writers are blocked.
  void pause_restore_for_safety_backup(const std::string& store, uint64_t now_ms);
  void resume_restore_after_backup();
  void restart_after_keyspaces_emptied();
  void record_restored_range(RangeId range, const Census& census);  // A range counts once, however often it is noted.
  void enter_finish_stage();  // A restore that cannot be undone lifts its fence here.
  // Makes the restore one that can be undone, unless it was admitted before.
  void prepare_undo(std::vector<uint64_t> targets, std::vector<std::string> prefixes,
                    std::vector<uint64_t> prefix_databases);
  void hide_databases() { restored.is_hidden = true; }
  void begin_writing();  // Ends kHide. Requires: every range knows that the databases are hidden.
  // Begins to put the old data back. If that has begun already, it is tried again.
  void undo_after_failure(std::string why);
  void start_measuring_parts(uint64_t of_cut, std::vector<Part> all);
  // Records the progress of one node's part of the job, or of the leader in a stage that it does alone.
  void record_progress(size_t share, uint64_t moved_bytes, uint64_t total_bytes);
  void record_wait(size_t share, std::string reason);  // An empty reason says that the wait is over.
  void mark_node_share_done(size_t share, uint64_t moved_bytes, uint64_t total_bytes);
  void start_next_attempt(std::string why);
  // Takes the node out of this attempt, and gives the ranges that it has not copied to others. If too few nodes are
  // left for a range, the next attempt begins.
  void reassign_ranges_of_node(NodeId node, std::string why);

 private:
  void assign_ranges_to_nodes();
  void advance_stage_if_shares_done();
};

}  // namespace cairn::server
