// The one hook that keeps indexes in step (docs/internals/decisions/indexes.md). It is told which rows an evaluation
// writes, and adds index rows to the same effects. No command knows of it.
#pragma once

#include <string>
#include <vector>

#include "server/commands/command.h"

namespace cairn::server::indexing {

// Requires: `rows` has a catalog, and outlives it.
class IndexUpdater {
 public:
  explicit IndexUpdater(RowView& rows) : rows_(rows) {}

  void note(std::string_view row_key, bool is_prefix);

  // One of these follows each evaluation that is done, and they forget what was noted. They may take the reply back to
  // `reply_start`, and refuse.
  EvalStatus finish_in_range(const CommandSpec& spec, RespWriter& reply, size_t reply_start);
  EvalStatus finish_across_ranges(RespWriter& reply, size_t reply_start);
  void forget() { keys_.clear(); }

  // Tells, once, that work is left for the range's IndexMaintenance.
  bool take_left_work() { return std::exchange(left_work_, false); }

 private:
  struct Key {
    std::string prefix;
    bool written = false;    // some row of its value
    bool labels = false;     // they may have changed
    bool published = false;  // a transaction has written a record of its published terms
  };
  enum class Step : uint8_t { kDone, kNeedsRows, kLeaves };

  std::vector<Key> take_keys();
  Step keep(const Key& key, bool may_leave, RowView::Effects start);
  void defer(std::string_view key_prefix);

  RowView& rows_;
  std::vector<Key> keys_;
  bool left_work_ = false;
};

}  // namespace cairn::server::indexing
