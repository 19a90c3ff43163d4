// Effects that were evaluated but are not committed yet, newest value per row. Evaluation reads it before the tablet.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/codec.h"

namespace cairn::server {

// Row keys of one range begin alike: compared by words, most of them need no call.
struct RowKeyLess {
  using is_transparent = void;
  bool operator()(std::string_view a, std::string_view b) const {
    size_t at = 0;
    for (const size_t end = std::min(a.size(), b.size()); at + sizeof(uint64_t) <= end; at += sizeof(uint64_t)) {
      const uint64_t x = get_big_u64(a.data() + at), y = get_big_u64(b.data() + at);
      if (x != y) return x < y;
    }
    return a.substr(at) < b.substr(at);
  }
};

// Where an operation ends: in which batch, and after how many bytes of its payload.
struct BatchPosition {
  uint64_t batch = 0;
  size_t end = 0;
  friend auto operator<=>(const BatchPosition&, const BatchPosition&) = default;
};

// A row stays until the tablet has its last write. Not thread safe: on the range's loop.
class Overlay {
 public:
  struct Row {
    BatchPosition written;  // last
    bool deleted = false;
    std::string value;
  };
  using Rows = std::map<std::string, Row, RowKeyLess>;

  Overlay() = default;
  Overlay(const Overlay&) = delete;
  Overlay& operator=(const Overlay&) = delete;

  const Row* find(std::string_view key) {
    looked_up_ = rows_.lower_bound(key);
    return looked_up_ != rows_.end() && looked_up_->first == key ? &looked_up_->second : nullptr;
  }
  const Rows& rows() const { return rows_; }
  bool has_prefix(std::string_view prefix) const {
    const auto first = rows_.lower_bound(prefix);
    return first != rows_.end() && first->first.starts_with(prefix);
  }
  // The batch of a pending CLEAR: rows that are not in the overlay are absent. 0 = none.
  uint64_t clear_batch() const { return cleared_.batch; }

  // `position` rises with every call.
  void write(BatchPosition position, std::string_view key, std::string_view value, bool deleted) {
    auto at = place_of(key);
    if (at != rows_.end() && at->first == key) {
      undo_.push_back({at, false, std::move(at->second)});
    } else {
      at = rows_.emplace_hint(at, std::string(key), Row{});
      undo_.push_back({at, true, {}});
    }
    at->second.written = position;
    at->second.deleted = deleted;
    at->second.value.assign(value);
    writes_.emplace_back(position, at);
  }
  // Everything before it is gone. Not undone by rollback(): evaluations that clear never ask for rows.
  void clear_all(BatchPosition position) {
    drop();
    cleared_ = position;
  }

  // One evaluation: begin(), then writes, then nothing or rollback().
  void begin() {
    undo_.clear();
    looked_up_ = rows_.end();
  }
  void rollback() {
    for (auto undo = undo_.rbegin(); undo != undo_.rend(); ++undo) {
      if (undo->inserted) {
        rows_.erase(undo->at);
      } else {
        undo->at->second = std::move(undo->previous);
      }
    }
    writes_.resize(writes_.size() - undo_.size());
    begin();
  }

  // The tablet has every operation up to `position`.
  void applied(BatchPosition position) {
    begin();
    for (; !writes_.empty() && writes_.front().first <= position; writes_.pop_front()) {
      const auto& [written, row] = writes_.front();
      if (row->second.written == written) rows_.erase(row);
    }
    if (cleared_ <= position) cleared_ = {};
  }
  // Leadership is gone.
  void drop() {
    begin();
    writes_.clear();
    rows_.clear();
    cleared_ = {};
  }

 private:
  // Where the row stands or belongs. Often it was just looked up, or it follows the one that was written last.
  Rows::iterator place_of(std::string_view key) {
    if (looked_up_ != rows_.end() && !RowKeyLess{}(looked_up_->first, key) &&
        (looked_up_ == rows_.begin() || RowKeyLess{}(std::prev(looked_up_)->first, key))) {
      return looked_up_;
    }
    if (!undo_.empty() && RowKeyLess{}(undo_.back().at->first, key)) {
      const auto next = std::next(undo_.back().at);
      if (next == rows_.end() || !RowKeyLess{}(next->first, key)) return next;
    }
    return rows_.lower_bound(key);
  }

  struct Undo {
    Rows::iterator at;
    bool inserted;
    Row previous;
  };
  Rows rows_;
  std::vector<Undo> undo_;
  std::deque<std::pair<BatchPosition, Rows::iterator>> writes_;  // the oldest first
  Rows::iterator looked_up_ = rows_.end();
  BatchPosition cleared_;
};

}  // namespace cairn::server
