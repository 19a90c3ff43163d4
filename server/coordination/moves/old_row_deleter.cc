#include "server/coordination/moves/old_row_deleter.h"

#include "server/call/outcome.h"
#include "server/commands/key_move/moved_rows.h"

namespace cairn::server {

void OldRowDeleter::advance() {
  if (is_done() || std::exchange(is_busy_, true)) return;
  if (source_.empty()) {
    return ranges_.survey_source([this](Result<std::vector<KeyMoveRanges::RangeStatus>> all) {
      if (all) source_ = std::move(*all);
      end_step(all ? "" : all.error().message);
    });
  }
  const KeyMoveRanges::RangeStatus& range = source_[next_];
  // A deposed leader may lack the last rows that clients have written. It does not answer for this position.
  const KeyMoveRead read{.kind = KeyMoveRead::Kind::kRowNames,
                         .generation = range.generation,
                         .position = range.reply.position,
                         .rows_id = range.reply.rows_id,
                         .cursor = cursor_};
  ranges_.read(range.range, read, [this](const Result<KeyMoveReply>& page) {
    if (page && !page->is_lost && page->is_fenced) return delete_page(*page);
    if (page) {
      source_.clear();
      cursor_.clear();
      next_ = 0;
    }
    end_step(page ? "a range of the source has changed" : page.error().message);
  });
}

void OldRowDeleter::delete_page(const KeyMoveReply& page) {
  const KeyMoveRanges::RangeStatus& range = source_[next_];
  ranges_.delete_from_source(range.range, range.generation, operations_deleting(page.operations),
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
