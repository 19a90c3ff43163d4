// The replica of a convergent range on this node: its rows, their Merkle tree, and whether it is complete or still has
// to copy rows from the others. Every change of a row goes through this class, which keeps the tree in step with the
// rows.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/lifetime.h"
#include "consensus/convergent/merkle_tree.h"
#include "consensus/convergent/versioned.h"
#include "server/cluster/wire/id_table.h"
#include "server/ranges/convergent/host.h"
#include "server/ranges/convergent/values/large_changes.h"
#include "server/ranges/convergent/values/notes.h"
#include "storage/rows/row_page.h"

namespace cairn::server {

// One piece of work on the replica's rows (see ConvergentRowSteps), and the callback for its end.
struct RowStep {
  std::move_only_function<bool(RowView&)> run;
  StepDone done;
  TraceId trace = 0;
};

// Thread safety: on the range loop. Each `done` runs once, maybe inside the call, and before the copy is destroyed.
class ConvergentReplica : DataPlanePart {
 public:
  // `born_filled`: the replica is complete from the start, because no write quorum has ever included it.
  ConvergentReplica(Replica& replica, IdTable<RowStep>& steps, const DataPlanePart& part, ConvergentHost& host,
                    consensus::StampClock& purged, bool born_filled);
  ConvergentReplica(const ConvergentReplica&) = delete;
  ConvergentReplica& operator=(const ConvergentReplica&) = delete;

  // Picks a new writer id (actor) for the replica's timestamps, and builds the Merkle tree again.
  // ConvergentRowSteps::begins() calls it.
  void start_with_new_actor_id();
  void recover_and_sync_control_row();
  void fail_pending_large_changes();  // Fails the large changes that wait. Call it after Replica::abandon().

  Replica& replica() const { return replica_; }
  KeyspaceId keyspace() const;
  uint64_t descriptor_serial() const;  // The serial number of the range descriptor that this replica has applied.
  uint64_t actor() const { return actor_; }
  bool is_open() const;  // Whether the replica accepts reads and writes of its rows.
  // Whether the replica is complete: it has every write for whose quorum it was counted. A new or corrupt one is not.
  bool filled() const { return is_open() && control_ && control_->filled; }
  // Whether the first scan of the rows has ended, so that tree() and hints() are complete.
  bool surveyed() const { return is_open() && control_ && surveyed_; }
  bool is_starting() const;  // The replica was created with its range, and will be ready for commands in a moment.
  uint64_t purged_epoch() const { return control_ ? control_->purged_epoch : 0; }
  const consensus::MerkleTree& tree() const { return survey_.tree; }

  // An index of the system range at which a restore had closed the keyspace to clients, or 0. It only rises. The
  // replica does not count for a client's write whose coordinator had not reached that index.
  LogIndex fence_index() const { return fence_index_; }
  void raise_fence_index(LogIndex index);  // It takes effect at once, and is stored with the next tick.
  // A restore writes to a quorum, so this replica may have got its deletions and missed the restored keys. That holds
  // from the fence until the replica has fetched the rows of the others after the restore.
  bool may_lack_restored_rows() const;
  void mark_restore_synced(LogIndex fence_index);
  void persist_control_rows(StepDone done);

  using Edit = RowEdit;
  // `writer`: the session whose command this is, if any. `added_bytes`: by about so much the row may grow.
  void change(std::string_view key, StepUse use, Edit edit, StepDone done, uint64_t writer = 0, TraceId trace = 0,
              uint64_t added_bytes = 0) {
    edit_row(key, row_key(key), use, std::move(edit), std::move(done), writer, trace, added_bytes);
  }
  void queue_large_change(LargeChange change);
  // Merges the row of another replica into the local row of a key, or into a row kept for hinted handoff to the range
  // `hinted`. `admits` is called just before the change. `taken` is false if `admits` has refused, a row is malformed,
  // or the result may not be durable.
  struct Merged {
    bool taken = false, changed = false;
    uint64_t newest = 0;  // see MergedRow
  };
  struct Merge {
    std::string key, other;
    std::move_only_function<bool()> admits;
    std::move_only_function<void(const Merged&)> done;
    uint64_t writer = 0;
    std::optional<RangeId> hinted = {};
    TraceId trace = 0;
  };
  void merge_remote_row(Merge merge);
  void read_row(std::string_view key, std::move_only_function<void(std::string_view row)> visit_row, StepDone done,
                TraceId trace = 0);

  // A page has the rows of the Merkle leaves from `first` up to but without `end`, after the row key `after`. `next` is
  // the `after` of the next page, or empty if this page is the last.
  using PageDone = std::move_only_function<void(bool ok, KeyRows rows, std::string next)>;
  void read_page_of_leaves(size_t first_leaf, size_t end_leaf, std::string after, PageDone done);

  void mark_initial_sync_done(StepDone done);
  void persist_purge_epoch(uint64_t epoch, StepDone done);

  // A debt says that another replica may lack writes that were made here since `since_ms`. That time outlives a
  // restart.
  struct Debt {
    uint64_t since_ms = 0;
    bool has_hints = false;  // HintedHandoff has a hint for each of the missing writes.
  };
  using Debts = std::map<NodeId, Debt>;
  bool knows_debts() const { return is_open() && control_; }
  const Debts& debts() const { return debts_; }
  void record_missed_writes(NodeId node, uint64_t since_ms);
  void mark_hints_lost(NodeId node);
  void clear_debt(NodeId node) { control_unsaved_ = debts_.erase(node) > 0 || control_unsaved_; }

  // Returns the next run of Merkle leaves that are flagged as perhaps having a deleted or expired key, and clears their
  // flags. None: there is no such leaf from `from` on.
  std::optional<std::pair<size_t, size_t>> take_purgeable_leaves(size_t from, size_t count_max);
  // Flags these Merkle leaves, so that a later purge of tombstones looks at them again.
  void flag_for_tombstone_purge(size_t first, size_t end);
  void flag_for_tombstone_purge(std::string_view key, std::string_view row);

  // For each other range, the bytes of the rows that this replica keeps for its unreachable replicas (hinted handoff).
  const std::map<RangeId, uint64_t>& hints() const { return survey_.hints; }
  // Only if it is still `row`.
  void remove_hint_if_unchanged(RangeId range, std::string_view key, std::string row, StepDone done);
  void read_page_of_hints(RangeId range, PageDone done);

 private:
  struct Control {
    bool filled = false;
    uint64_t purged_epoch = 0;
  };
  // What is known about all rows. One scan builds it, and each change keeps it up to date.
  struct Survey {
    // The hash position at which the range begins, and how many positions each Merkle leaf covers. The position of a
    // key is (slot << 32) + its hash.
    uint64_t first = 0, leaf_width = 1;
    consensus::MerkleTree tree = {};
    // For each leaf, the wall time from which it has a row to purge. Empty: no leaf has ever had one.
    std::vector<uint64_t> dead_at = {};
    std::map<RangeId, uint64_t> hints = {};
    size_t leaf_of(std::string_view row_key) const;
    void account_for_row_change(std::string_view row_key, std::string_view before, std::string_view after,
                                uint64_t now_ms);
    void flag_for_tombstone_purge(size_t leaf, uint64_t at_ms);
  };

  std::string row_key(std::string_view key) const;
  std::string first_row_key_of_leaf(size_t leaf) const;
  Survey make_empty_merkle_state() const;
  void start_merkle_tree_scan();
  void run_row_step(std::string_view key, StepUse use, RowStep step, uint64_t writer = 0);
  void persist_changed_control_rows();
  bool load_control_row(RowView& rows);
  void write_control_row(RowView& rows) const;
  void edit_row(std::string_view key, std::string row_key, StepUse use, Edit edit, StepDone done, uint64_t writer = 0,
                TraceId trace = 0, uint64_t added_bytes = 0);
  void read_page(storage::RowPage page, PageDone done);

  Replica& replica_;
  IdTable<RowStep>& steps_;
  ConvergentHost& host_;
  consensus::StampClock& purged_;
  // The last writes of the log may be lost. The replica keeps its rows, but counts as filled only after it has fetched
  // from the others again.
  bool lacks_last_writes_;
  bool born_filled_;
  const Instant made_at_ = loop_.now();
  uint64_t actor_ = 0;
  std::optional<Control> control_;
  bool loading_ = false;
  Debts debts_;
  LogIndex fence_index_, synced_fence_index_;
  bool control_unsaved_ = false, saving_control_ = false;
  Survey survey_;
  bool surveyed_ = false;
  Instant restart_at_ = kNever;  // When the replica starts over, because the scan of its rows has failed.
  LargeChanges large_{loop_, [this](const LargeChange& change, Edit edit, StepDone done) {
                        edit_row(change.key, change.row_key, change.use, std::move(edit), std::move(done),
                                 change.writer, 0, change.added_bytes);
                      }};
  Lifetime life_;
};

}  // namespace cairn::server
