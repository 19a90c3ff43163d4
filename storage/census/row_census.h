// The number of counted rows of a tablet, without reading them.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "storage/census/row_class.h"

namespace cairn::storage {

// Bookkeeping only: whoever writes, seals, flushes, clears and looks up rows says so here.
//
// The total is what the SSTables hold plus what each memtable has changed. A write to a row that the memtable has is
// exact at once. The first write to a row in a memtable counts as if the row had not been there; a lookup below that
// memtable says later what was there, and the total is corrected by it.
//
// Memtables are named by their ids, which grow. Thread safety: none.
// Invariant: each lookup that has begun is counted once, with its memtable or, when that is gone, with the SSTables.
class RowCensus {
 public:
  // `tables`: what the SSTables hold; nullopt: not known, somebody has to count. `memtable` takes the next writes.
  RowCensus(std::optional<RowSum> tables, uint64_t memtable);

  void wrote(RowTag before, RowTag after) { changed(RowSum::of(after) - RowSum::of(before)); }
  void changed(const RowSum& change) {
    parts_.back().sum += change;
    if (count_) count_->since += change;
  }
  void sealed(uint64_t next);            // memtable `next` takes the writes from now on
  void flushed(uint64_t memtable);       // its rows lie in SSTables now; the oldest one
  void cleared(uint64_t next);           // there are no rows, and memtable `next` takes the next writes
  void lookup_begun(uint64_t memtable);  // of some rows that were first written there
  // They were `before` that memtable. Answers the change of total().
  RowSum looked_up(uint64_t memtable, const RowSum& before);
  void lost();  // some lookup will not come

  // A count of all rows in SSTables and sealed memtables begins, and is there. cleared() and lost() end it.
  void count_begun() { count_ = Count{parts_.back().memtable, {}}; }
  void counted(const RowSum& rows);
  void count_failed() { count_.reset(); }
  bool counting() const { return count_.has_value(); }

  RowSum total() const;
  bool known() const { return known_; }
  // Everything is looked up that was begun.
  bool settled() const;
  // What the SSTables hold alone; nullopt: not known at the moment.
  std::optional<RowSum> tables() const;

 private:
  struct Part {
    uint64_t memtable = 0;
    RowSum sum;
    uint32_t lookups = 0;  // under way
  };
  struct Count {
    uint64_t first = 0;  // memtable that it does not cover
    RowSum since;        // change by that one and later ones
  };
  Part* part(uint64_t memtable);

  bool known_;
  RowSum tables_;
  uint32_t table_lookups_ = 0;  // under way, of memtables that were flushed
  std::vector<Part> parts_;     // oldest first; the last one takes writes
  uint64_t cleared_ = 0;        // what is found out about memtables up to it changes nothing
  uint64_t covered_ = 0;        // the same, because a count has seen their rows
  uint64_t lost_ = 0;           // The sums of the memtables up to this one may be wrong, each taken by itself.
  std::optional<Count> count_;
};

}  // namespace cairn::storage
