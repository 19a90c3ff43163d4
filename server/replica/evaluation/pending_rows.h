// Merges the uncommitted rows that lie in one page of a scan with the committed rows, in the order of the page.
#pragma once

#include <algorithm>

#include "base/steps.h"
#include "server/commands/rows/row_view.h"
#include "server/replica/evaluation/overlay.h"
#include "storage/rows/row_page.h"

namespace cairn::server {

class PendingRows {
 public:
  // The three arguments outlive this object. Requires: a reverse page names its start.
  PendingRows(const Overlay::SortedRows& rows, const storage::RowPage& page, WorkBudget& work)
      : rows_(rows), page_(page), work_(work) {
    const bool behind_start =
        page.reverse == page.start_included && page.start_after >= page.prefix && !page.start_after.empty();
    const std::string_view start = std::max(page.prefix, page.start_after);
    at_ = behind_start ? rows.upper_bound(start) : rows.lower_bound(start);
    advance();
  }

  // Visits the merged rows, in which a pending row hides the committed row of its key. `committed(see)` must visit the
  // committed rows and set `end`. `seen_batch` rises to the newest batch that the visit has reached. The result is
  // kNeedsRows if committed rows are missing, or if skipping deleted rows exceeds the budget.
  template <class Visit, class Committed>
  RowState merge(const Visit& visit, const RowView::PageEnd& end, uint64_t& seen_batch, Committed committed) {
    bool more = true, too_long = false;
    const auto show_pending = [&] {
      const Overlay::Row& row = *next_;
      advance();
      seen_batch = std::max(seen_batch, row.written.batch);
      too_long = row.deleted && !work_.spend(kDeletedRow);
      return more = row.deleted ? !too_long : visit(row.key, page_.cut(row.value));
    };
    const auto see = [&](std::string_view key, std::string_view value) {
      while (next_ != nullptr && page_.in_order(next_->key, key)) {
        if (!show_pending()) return false;
      }
      return more = next_ != nullptr && next_->key == key ? show_pending() : visit(key, value);
    };
    if (committed(std::ref(see)) == RowState::kNeedsRows) return RowState::kNeedsRows;
    while (more && end.complete && next_ != nullptr) show_pending();
    return too_long ? RowState::kNeedsRows : RowState::kFound;
  }

 private:
  // The units of work for a deleted row and the committed row that it hides.
  static constexpr uint64_t kDeletedRow = 2;

  void advance() {
    while (at_ != (page_.reverse ? rows_.begin() : rows_.end())) {
      next_ = (page_.reverse ? --at_ : at_++)->newest;
      count_step();
      if (!page_.reaches(next_->key)) break;
      const std::string target = page_.skipped_to(next_->key);
      if (target.empty()) return;
      if (!page_.reverse) at_ = rows_.lower_bound(target);
    }
    next_ = nullptr;
  }

  const Overlay::SortedRows& rows_;
  const storage::RowPage& page_;
  WorkBudget& work_;
  Overlay::SortedRows::const_iterator at_;
  const Overlay::Row* next_ = nullptr;
};

}  // namespace cairn::server
