// Counts the rows of one tablet, weighs them on request, and knows which expire next. Internal to storage/.
//
// RowCensus and DueRows keep the books. This class feeds them with what is written, has rows looked up in the
// background, and goes through all rows where the books do not begin with the first one.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/executor.h"
#include "base/result.h"
#include "storage/census/due_pass.h"
#include "storage/census/due_rows.h"
#include "storage/census/due_shares.h"
#include "storage/census/row_census.h"
#include "storage/rows/write_batch.h"
#include "storage/tablet/row_lookup.h"
#include "storage/version/version.h"

namespace cairn::storage {

class RowScan;
class Tablet;
class TabletReads;

// Thread safety: the loop. Ownership: the tablet's; it outlives the tablet's jobs only as far as they look whether it
// is still there.
// Invariant: at most one scan runs, and each waiter awaits at least one lookup that is under way.
class TabletCensus {
 public:
  // `tables`: what the SSTables hold, nullopt if nobody knows.
  TabletCensus(Tablet& tablet, TabletReads& reads, std::optional<RowSum> tables);
  ~TabletCensus();

  // A write to a row that counts by its key.
  void wrote(const Memtable::Written& written, const RowClass& row, uint64_t time_ms) {
    counts_.wrote(written.before, row.tag());
    if (row.expiry_ms != 0) expires(written.entry->key(), row.expiry_ms, time_ms);
    if (written.first) first_written(written.entry->key());
  }
  void removed(const Memtable::Written& written) {
    counts_.wrote(written.before, RowTag::kOther);
    if (written.first) first_written(written.entry->key());
  }
  // A deleted prefix has taken rows that count. None of them is written again.
  void removed_many() {
    give_up_lookups();
    arm(0);
  }
  bool weighs() const { return has_weight_ != nullptr; }
  // Takes the weight of an operation that `table`, the mutable memtable, is about to get. Requires: weighs().
  void weigh(Memtable& table, const Op& op, uint64_t hash);
  void sealing();  // the mutable memtable is about to be sealed
  void sealed(uint64_t next) { counts_.sealed(next); }
  void flushed(uint64_t memtable) { counts_.flushed(memtable); }
  void cleared(uint64_t next);
  void end(const Error& error);  // whoever waits for a count gets the error

  RowSum total() const;
  std::optional<RowSum> tables() const;
  void count(std::move_only_function<void(Result<RowSum>)> done);
  bool take_due(uint64_t now_ms, size_t rows_max, std::vector<std::string>& keys);
  // Rows that expire from then on are still to be taken, so no compaction may drop them: their owner would not learn
  // of it. kForEver where nobody has called take_due() for `patience`, as on a follower.
  uint64_t awaited_from_ms(Duration patience) const;
  // Of rows in SSTables, about as they lie there, that are deleted or overwritten: what the lookups have found.
  uint64_t hidden_bytes() const { return hidden_bytes_; }
  void dropped(uint64_t bytes) { hidden_bytes_ -= std::min(hidden_bytes_, bytes); }  // by a compaction

 private:
  uint64_t untaken_from_ms() const;  // also of the rows that a scan is still to find
  struct Waiter {
    RowSum sum;       // as of the call, with what was found out since
    uint64_t newest;  // lookup that concerns it
    size_t left;      // lookups to come
    std::move_only_function<void(Result<RowSum>)> done;
  };
  void expires(std::string_view key, uint64_t expiry_ms, uint64_t time_ms);
  void first_written(std::string_view key);
  void weigh_prefix(Memtable& table, std::string_view prefix);
  bool awaits_lookup() const { return !first_.empty() || !prefixes_.empty(); }
  void give_up_lookups();
  void look_up(JobPriority priority);
  void looked_up(const RowLookup& lookup);
  void ask_for_scan();  // The scan is urgent if somebody waits for the count, and otherwise waits for its turn.
  // These two return false if no scan is needed any more, or none is possible.
  bool take_turn();
  bool begin_urgent_scan();
  // Only a scan that has the turn fills the index of due rows, which bounds the memory of all passes.
  void scan(bool has_turn, bool is_urgent);
  void scanned(RowScan& scan);
  void arm(Duration delay);
  void tend();

  Tablet& tablet_;
  TabletReads& reads_;
  RowCensus counts_;
  DueRows due_;
  std::shared_ptr<DueShares> due_shares_;  // `due_` is a member of it.
  // Keys of rows in the mutable memtable that nobody has looked up below it, each after its length. Copies: a lookup
  // that waits for the processor must not keep a memtable alive that was flushed long ago.
  std::string first_;
  std::vector<UnweighedPrefix> prefixes_;  // They are looked up together with `first_`.
  size_t prefixes_bytes_ = 0;
  RowFilter has_weight_ = nullptr;  // Null: the rows are not weighed, and the bytes in `counts_` mean nothing.
  uint64_t lookups_ = 0;            // begun so far
  size_t under_way_ = 0;            // of them
  std::vector<Waiter> waiters_;
  std::vector<std::move_only_function<void(Result<RowSum>)>> uncounted_;  // wait for the scan
  bool scanning_ = false;
  std::optional<DuePass> pass_;  // It fills `due_`. This is how it stood before the leg that is running.
  bool awaits_turn_ = false, awaits_urgent_scan_ = false;
  // A take_due() has asked for a leg of a pass, and this is the time of the last call. 0: none has.
  uint64_t leg_asked_ms_ = 0;
  uint64_t hidden_bytes_ = 0;
  uint64_t taken_ms_ = 0;  // time of the newest take_due()
  Instant asked_;          // when that call came, or when this was made
  bool armed_ = false;
  std::shared_ptr<TabletCensus*> self_;  // jobs find nothing once it is gone
};

}  // namespace cairn::storage
