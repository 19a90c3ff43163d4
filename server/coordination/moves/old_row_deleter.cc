#include "server/coordination/moves/old_row_deleter.h"

#include "server/call/outcome.h"
#include "server/commands/key_move/moved_rows.h"
#include "sharding/key_encoding.h"

namespace cairn::server {

void OldRowDeleter::advance() {
  if (is_done() || std::exchange(is_busy_, true)) return;
  if (statuses_.empty()) {
    return ranges_.survey(side_, [this](Result<std::vector<KeyMoveRanges::RangeStatus>> all) {
      if (all) statuses_ = std::move(*all);
      end_step(all ? "" : all.error().message);
    });
  }
  const KeyMoveRanges::RangeStatus& range = statuses_[next_];
  // A deposed leader may lack the last rows that clients have written. It does not answer for this position.
  const KeyMoveRead read{.kind = KeyMoveRead::Kind::kRowNames,
                         .generation = range.generation,
                         .position = range.reply.position,
                         .rows_id = range.reply.rows_id,
                         .cursor = cursor_};
  ranges_.read(side_, range.range, read, [this](const Result<KeyMoveReply>& page) {
    if (page && !page->is_lost && page->is_fenced) return delete_page(*page);
    if (page) {
      statuses_.clear();
      cursor_.clear();
      next_ = 0;
    }
    end_step(page ? "a range has changed, or does not know the job yet" : page.error().message);
  });
}

void OldRowDeleter::delete_page(const KeyMoveReply& page) {
  storage::BatchReader rows(page.operations);
  for (storage::Op row{}; only_looks_ && !found_key_ && rows.next(row);) {
    if (std::string key; sharding::is_meta_row(row.key) && sharding::user_key_of_meta_row(row.key, key))
      found_key_ = std::move(key);
  }
  const KeyMoveRanges::RangeStatus& range = statuses_[next_];
  ranges_.delete_rows(side_, range.range, range.generation, only_looks_ ? "" : operations_deleting(page.operations),
                      [this, cursor = page.cursor, is_last = page.is_at_end](const std::string& error) {
                        if (!error.empty()) return end_step(error_in(error).message);
                        cursor_ = cursor;
                        if (is_last) ++next_;
                        end_step({});
                      });
}

void OldRowDeleter::end_step(std::string error) {
  is_busy_ = false;
  error_ = std::move(error);
  changed_();
}

}  // namespace cairn::server
