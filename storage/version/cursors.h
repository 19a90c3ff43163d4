// Going through the rows of a tablet in the order of their keys, up or down.
#pragma once

#include <functional>
#include <memory>
#include <string_view>
#include <vector>

#include "storage/rows/row_page.h"
#include "storage/version/empty_stretches.h"
#include "storage/version/version.h"

namespace cairn::storage {

// Says that the reader will not look at the value of this row. Going forward, a cursor then does not read the block of
// a large row. It shows the key with an empty value, and with a sequence that may be too high.
using IgnoresValue = std::function<bool(std::string_view key)>;

// `run` and `source` outlive the cursor.
std::unique_ptr<TwoWayCursor> run_cursor(const Run& run, BlockSource& source, IgnoresValue ignores = {});

// Children newest first. Shows the newest version of every key, tombstones too, unless a deleted prefix hides
// it.
//
// A loser tree: a step compares the row that moved with those that lost against it, and as long as one child keeps
// winning only with the best of the others.
class MergeCursor final : public TwoWayCursor {
 public:
  // `memtables`, `memtable_prefixes`: so many of the first are of memtables.
  MergeCursor(std::vector<std::unique_ptr<TwoWayCursor>> children, std::vector<PrefixView> prefixes,
              size_t memtables = 0, size_t memtable_prefixes = 0);
  CursorState seek(std::string_view lower) override;
  CursorState seek_back(std::string_view upper) override;
  CursorState next() override;
  // Like seek(), but moves only the children that are behind. Requires: it goes forward, and its row is below `lower`.
  CursorState skip_to(std::string_view lower);
  const Row& row() const override { return *children_[winner_].row; }
  const Error& error() const override { return children_[winner_].cursor->error(); }
  // seek() and next() answer kNeedsDisk once this many rows were passed, shadowed and hidden ones included.
  void limit_steps(uint64_t steps) { steps_left_ = steps; }
  // The cursor ends at a hidden row beyond the page, where a deleted collection may have millions. `page` outlives it.
  void stay_within(const RowPage& page) { page_ = &page; }
  // The cursor leaps over the stretches that the finder knows, and answers kNeedsDisk once that is exhausted. The
  // finder outlives it. Requires: stay_within().
  void leap_with(StretchFinder& finder) { finder_ = &finder; }
  uint64_t dropped() const { return dropped_; }  // shadowed and hidden versions passed over
  // Tombstones shown and versions passed over that would not be there if all runs were one.
  uint64_t passed_in_vain() const { return in_vain_; }

 private:
  static constexpr uint32_t kNone = ~0u;
  struct Child {
    std::unique_ptr<TwoWayCursor> cursor;
    const Row* row = nullptr;
    CursorState state = CursorState::kEnd;
    bool shadowed = false;  // a newer child has the same key and comes first
  };
  CursorState settle();
  void seek_children(std::string_view key);
  bool leap(const Row& row, bool hidden);
  void play_all();
  void advance();
  void replay();
  bool before(uint32_t a, uint32_t b);
  // By a deleted prefix; `in_runs`: of a run.
  bool hidden(const Row& row, bool& in_runs) const;
  uint32_t size() const { return static_cast<uint32_t>(children_.size()); }

  std::vector<Child> children_;
  std::vector<PrefixView> prefixes_;
  std::vector<uint32_t> losers_;   // of the matches at the nodes 1 to size() - 1; child i is the leaf size() + i
  std::vector<uint32_t> winners_;  // Scratch memory of play_all().
  uint32_t winner_ = 0;
  uint32_t rival_ = kNone;  // the best of those that lost against the winner, if it won twice
  bool back_ = false;
  size_t memtables_, memtable_prefixes_;
  uint64_t dropped_ = 0;
  uint64_t in_vain_ = 0;
  uint32_t newest_ = 0;  // the child that had the newest version of the last key
  uint64_t steps_left_ = ~0ull;
  const RowPage* page_ = nullptr;
  StretchFinder* finder_ = nullptr;
};

// The cursor leaves out the runs that have nothing for the page, so it is right only within that.
// Without `ignores`, it ignores the values of the rows that the page skips.
std::unique_ptr<MergeCursor> merge_view(const ReadView& view, BlockSource& source, const RowPage& page = {},
                                        IgnoresValue ignores = {});

// False: merge_view() may leave out rows of the page's keys, so its cursor cannot tell that a stretch is empty.
inline bool shows_all_rows(const Version& version, const RowPage& page) {
  return page.written_from_ms == 0 || version.block_runs == 0;
}

// To the first row of a page, or to one behind its prefix.
CursorState seek_page(TwoWayCursor& cursor, const RowPage& page);

// True: the page was visited to its end. `steps_max`: rows that the cursor may show, tombstones included. `state`: of
// the cursor at last.
template <class Cursor>
bool visit_page(Cursor& cursor, const RowPage& page, uint64_t steps_max,
                const std::function<bool(std::string_view, std::string_view)>& visit, CursorState& state) {
  uint64_t rows = 0, bytes = 0, steps = 0;
  state = seek_page(cursor, page);
  while (state == CursorState::kRow && !page.full(rows, bytes)) {
    const Row& row = cursor.row();
    if (!page.reaches(row.key)) return true;
    if (steps++ == steps_max) return false;
    if (page.skip != nullptr) {
      if (const std::string next = page.skipped_to(row.key); !next.empty()) {
        state = page.reverse ? cursor.next() : cursor.skip_to(next);
        continue;
      }
    }
    if (row.kind == OpKind::kPut) {
      const std::string_view value = page.cut(row.value);
      ++rows;
      bytes += row.key.size() + value.size();
      if (!visit(row.key, value) || page.full(rows, bytes)) return true;
    }
    state = cursor.next();
  }
  return state == CursorState::kEnd || page.full(rows, bytes);
}

}  // namespace cairn::storage
