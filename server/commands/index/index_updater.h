// The one hook that keeps indexes in step (docs/design/indexes.md). It is told which rows an evaluation
// writes, and adds index rows to the same effects. No command knows of it.
#pragma once

#include <string>
#include <vector>

#include "server/commands/command.h"

namespace cairn::server::indexing {

// Requires: `rows` has a catalog, and outlives the updater.
class IndexUpdater {
 public:
  explicit IndexUpdater(RowView& rows) : rows_(rows) {}

  void track_key_of_written_row(std::string_view row_key, bool is_prefix);

  // One of the two finish functions follows each completed evaluation, and forgets what was noted. It may cut the reply
  // back to `reply_start`, and refuse the command.
  EvalStatus update_indexes_in_range(const CommandSpec& spec, RespWriter& reply, size_t reply_start);
  EvalStatus add_terms_to_global_indexes(const CommandSpec& spec, RespWriter& reply, size_t reply_start);
  void forget() { keys_.clear(); }

  // Whether index work was left for the range's background IndexMaintenance. The call resets that flag.
  bool take_left_work() { return std::exchange(left_work_, false); }

 private:
  struct Key {
    std::string prefix;
    bool written = false;    // Some row of the key's value was written.
    bool labels = false;     // The key's labels may have changed.
    bool published = false;  // A transaction has written a record of the key's published terms.
  };
  enum class Step : uint8_t { kDone, kNeedsRows, kLeaves, kRefused };

  std::vector<Key> take_deduplicated_changed_keys();
  Step reindex_key(const Key& key, bool may_leave, RowView::Effects start);
  void mark_postings_stale(std::string_view key_prefix);

  RowView& rows_;
  std::vector<Key> keys_;
  std::string refusal_;  // The error after Step::kRefused.
  bool left_work_ = false;
};

}  // namespace cairn::server::indexing
