// Deletes the rows of the moving keys from a keyspace that does not serve them, without events. Those are the old rows
// in the source, or an unfinished copy in a live target.
#pragma once

#include <optional>

#include "server/coordination/moves/key_move_ranges.h"

namespace cairn::server {

// It works through one range after another, one page at a time, so clients hardly notice it.
class OldRowDeleter {
 public:
  // `changed` runs after each step, and then the owner calls advance() again: at once, or later if error() is set. With
  // `only_looks`, it deletes nothing, and ends at the first key.
  OldRowDeleter(KeyMoveRanges& ranges, KeyMoveRanges::Side side, bool only_looks, std::function<void()> changed)
      : ranges_(ranges), side_(side), only_looks_(only_looks), changed_(std::move(changed)) {}
  void advance();

  bool is_done() const { return found_key_ || (!statuses_.empty() && next_ == statuses_.size()); }
  const std::optional<std::string>& found_key() const { return found_key_; }
  uint64_t percent() const { return statuses_.empty() ? 0 : KeyMove::kAllPercent * next_ / statuses_.size(); }
  std::string take_error() { return std::exchange(error_, {}); }  // Why the last step has failed, or nothing.

 private:
  void delete_page(const KeyMoveReply& page);
  void end_step(std::string error);

  KeyMoveRanges& ranges_;
  const KeyMoveRanges::Side side_;
  const bool only_looks_;
  const std::function<void()> changed_;
  std::vector<KeyMoveRanges::RangeStatus> statuses_;
  size_t next_ = 0;
  std::string cursor_;
  std::string error_;
  std::optional<std::string> found_key_;
  bool is_busy_ = false;
};

}  // namespace cairn::server
