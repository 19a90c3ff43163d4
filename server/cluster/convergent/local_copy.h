// The replica of a convergent range on this node: its rows, their Merkle tree, and whether it may be believed. Every
// change of a row goes through it.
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
#include "server/cluster/convergent/host.h"
#include "server/cluster/convergent/values/large_changes.h"
#include "server/cluster/convergent/values/notes.h"
#include "server/cluster/wire/id_table.h"
#include "storage/rows/row_page.h"

namespace cairn::server {

// A step of RowSteps, and its end.
struct RowStep {
  std::move_only_function<bool(RowView&)> run;
  StepDone done;
};

// Thread safety: on the range loop. Each `done` runs once, maybe inside the call, and before the copy is destroyed.
class LocalCopy : ShardPart {
 public:
  // `born_filled`: no write has ever counted on this replica.
  LocalCopy(Replica& replica, IdTable<RowStep>& steps, const ShardPart& part, ConvergentHost& host,
            consensus::StampClock& purged, bool born_filled);
  LocalCopy(const LocalCopy&) = delete;
  LocalCopy& operator=(const LocalCopy&) = delete;

  void begin();  // RowSteps::begins()
  void tick();
  void end();  // after Replica::abandon()

  Replica& replica() const { return replica_; }
  uint64_t actor() const { return actor_; }
  bool open() const;                                                      // it takes steps
  bool filled() const { return open() && control_ && control_->filled; }  // it has every write that counts on it
  bool surveyed() const { return open() && control_ && surveyed_; }       // tree() and hints() are whole
  bool about_to_begin() const;  // It is one of the first replicas of its range, and will be filled in a moment.
  uint64_t purged_epoch() const { return control_ ? control_->purged_epoch : 0; }
  const consensus::MerkleTree& tree() const { return survey_.tree; }

  using Edit = RowEdit;
  // `writer`: the session whose command this is, if any.
  void change(std::string_view key, Edit edit, StepDone done, uint64_t writer = 0) {
    edit_row(key, row_key(key), std::move(edit), std::move(done), writer);
  }
  void change_large(LargeChange change);
  // Merges the row of another replica into that of a key, or into the hint for `hinted`. `admits` is asked at the
  // moment of the change. `taken` is false if that has refused, a row is malformed, or the result may not be durable.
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
  };
  void merge(Merge merge);
  void look(std::string_view key, std::move_only_function<void(std::string_view row)> see, StepDone done);

  // The rows of the leaves from `first` below `end`, behind the row `after`. `next`: where they go on; empty: nowhere.
  using PageDone = std::move_only_function<void(bool ok, KeyRows rows, std::string next)>;
  void page(size_t first, size_t end, std::string after, PageDone done);

  void set_filled(StepDone done);
  void note_purge(uint64_t epoch, StepDone done);

  // Another replica may lack writes that were made here since that time. The time outlives a restart.
  struct Debt {
    uint64_t since_ms = 0;
    bool has_hints = false;  // one for each of those writes
  };
  using Debts = std::map<NodeId, Debt>;
  bool knows_debts() const { return open() && control_; }
  const Debts& debts() const { return debts_; }
  void owe(NodeId node, uint64_t since_ms);
  void lose_hints(NodeId node);
  void clear_debt(NodeId node) { debts_unsaved_ = debts_.erase(node) > 0 || debts_unsaved_; }

  // The first leaves in a row that may have a deleted or expired key; they count as looked at. None: no such leaf.
  std::optional<std::pair<size_t, size_t>> take_dead_leaves(size_t from, size_t count_max);
  void note_dead(size_t first, size_t end);  // they are to be looked at again
  void note_dead(std::string_view key, std::string_view row);

  // Rows that this replica keeps for other ranges, as a stand-in.
  const std::map<RangeId, uint64_t>& hints() const { return survey_.hints; }  // bytes
  void change_hint(RangeId range, std::string_view key, Edit edit, StepDone done);
  void page_hints(RangeId range, PageDone done);

 private:
  struct Control {
    bool filled = false;
    uint64_t purged_epoch = 0;
  };
  struct Survey {
    uint64_t first = 0, leaf_width = 1;  // in positions: slot << 32 | hash of the key
    consensus::MerkleTree tree = {};
    std::vector<uint64_t> dead_at = {};  // for each leaf: when it has a row to purge; empty: no leaf ever had one
    std::map<RangeId, uint64_t> hints = {};
    size_t leaf_of(std::string_view row_key) const;
    void replace(std::string_view row_key, std::string_view before, std::string_view after, uint64_t now_ms);
    void note_dead(size_t leaf, uint64_t at_ms);
  };

  std::string row_key(std::string_view key) const;
  std::string leaf_bound(size_t leaf) const;
  Survey empty_survey() const;
  void start_survey();
  void run(std::string_view key, bool writes, RowStep step, uint64_t writer = 0);
  void save_debts();
  bool load_control(RowView& rows);
  void write_control(RowView& rows) const;
  void edit_row(std::string_view key, std::string row_key, Edit edit, StepDone done, uint64_t writer = 0);
  void read_page(storage::RowPage page, PageDone done);

  Replica& replica_;
  IdTable<RowStep>& steps_;
  ConvergentHost& host_;
  consensus::StampClock& purged_;
  const bool born_filled_;
  const Instant made_at_ = loop_.now();
  uint64_t actor_ = 0;
  std::optional<Control> control_;
  bool loading_ = false;
  Debts debts_;
  bool debts_unsaved_ = false, saving_debts_ = false;
  Survey survey_;
  bool surveyed_ = false;
  Instant restart_at_ = kNever;  // after a survey has failed
  LargeChanges large_{loop_, [this](const LargeChange& change, Edit edit, StepDone done) {
                        edit_row(change.key, change.row_key, std::move(edit), std::move(done), change.writer);
                      }};
  Lifetime life_;
};

}  // namespace cairn::server
