// Deletes the rows of the keys that have moved from the ranges of their old keyspace, without events.
#pragma once

#include "server/coordination/moves/key_move_ranges.h"

namespace cairn::server {

// It works through one range after another, one page at a time, so clients hardly notice it.
class OldRowDeleter {
 public:
  // `changed` runs after each step, and then the owner calls advance() again: at once, or later if error() is set.
  OldRowDeleter(KeyMoveRanges& ranges, std::function<void()> changed) : ranges_(ranges), changed_(std::move(changed)) {}
  void advance();

  bool is_done() const { return !source_.empty() && next_ == source_.size(); }
  uint64_t percent() const { return source_.empty() ? 0 : KeyMove::kAllPercent * next_ / source_.size(); }
  std::string take_error() { return std::exchange(error_, {}); }  // Why the last step has failed, or nothing.

 private:
  void delete_page(const KeyMoveReply& page);
  void end_step(std::string error);

  KeyMoveRanges& ranges_;
  const std::function<void()> changed_;
  std::vector<KeyMoveRanges::RangeStatus> source_;
  size_t next_ = 0;
  std::string cursor_;
  std::string error_;
  bool is_busy_ = false;
};

}  // namespace cairn::server
