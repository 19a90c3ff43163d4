// Chooses the copies of large keys, as by RENAME, that an evaluation leaves to its commit. Their rows then pass the
// coordinator page by page (StagedEffects), so neither its memory nor a limit on reads bounds the size of a key. Pure.
#pragma once

#include <algorithm>
#include <span>
#include <vector>

#include "server/coordination/transactions/transaction_read_cache.h"

namespace cairn::server {

// Invariant: a run counts only if it has not touched the rows that its copies are going to write.
// Invariant: all copies go to one range, because only the anchor takes staged rows.
class StreamedCopies {
 public:
  using Key = TransactionReadCache::Key;

  // A key is large once the rows that were fetched of it exceed `small_max`.
  explicit StreamedCopies(RowView::Effects small_max) : small_max_(small_max) {}

  const std::vector<RowCopy>& copies() const { return copies_; }
  bool go_to(size_t share) const { return !copies_.empty() && share == share_; }

  void begin_run() {
    copies_.clear();
    end_command();
  }
  void end_command() { small_source_ = nullptr; }
  // False: the command has to copy the rows by itself.
  bool try_to_add(std::span<const RowCopy> copies, const Key& source, const Key& target) {
    if (is_given_up_ || source.has_written_rows || !target.locked || !(copies_.empty() || go_to(target.share)))
      return false;
    if (source.fetched.within(small_max_)) {
      small_source_ = &source;
      return false;
    }
    share_ = target.share;
    copies_.append_range(copies);
    return true;
  }
  // Whether the key that a paused run is copying by itself has turned out to be large.
  bool has_underestimated_source() const {
    return small_source_ != nullptr && !small_source_->fetched.within(small_max_);
  }
  // Whether a copy writes this row, or rows under this prefix.
  bool overlaps(std::string_view rows) const {
    return std::ranges::any_of(
        copies_, [rows](const RowCopy& copy) { return rows.starts_with(copy.to) || copy.to.starts_with(rows); });
  }
  void give_up() { is_given_up_ = true; }  // Later runs make their copies by themselves.

 private:
  const RowView::Effects small_max_;
  std::vector<RowCopy> copies_;
  size_t share_ = 0;
  const Key* small_source_ = nullptr;
  bool is_given_up_ = false;
};

}  // namespace cairn::server
