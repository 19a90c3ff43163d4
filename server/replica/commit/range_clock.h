// The clock by which the keys of a range expire. Log entries carry its time as a stamp. It goes back only if it has
// been far ahead of the wall clock for a while.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

#include "base/types.h"

namespace cairn::server {

// The time is that of the wall clock, unless the range is ahead of it because a clock was ahead or has stepped back.
// Then the time continues from the newest stamp at four fifths of the pace of the monotonic clock. So it neither stands
// still nor stays ahead: it meets the wall clock after five times the difference. Pure.
class RangeClock {
 public:
  static constexpr uint64_t kFarAheadMs = 5000;
  static constexpr Duration kGoesBackAfter = 10 * kSecond;

  // A replica reports the newest stamp of its stored rows when it is created.
  void start(uint64_t stamp_ms, uint64_t wall_ms, Instant now) {
    followed(stamp_ms, now);
    expect(std::max(stamp_ms, wall_ms), now);
    may_have_been_down_ = stamp_ms != 0;
  }
  // Another replica leads, so the time since the newest stamp was idle. Otherwise all replicas may have been down, and
  // may have started with clocks that are wrong. The first stamp as a leader then counts as a jump.
  void note_other_leader() { may_have_been_down_ = false; }
  void note_jump(Instant now) { jumped_at_ = now; }
  // The range comes from a split or a merge of the one with this clock.
  void inherit_jumps(const RangeClock& parent) {
    may_have_been_down_ = may_have_been_down_ && parent.may_have_been_down_;
    if (parent.expected_ms(expected_at_) < expected_ms_) expect(parent.expected_ms(expected_at_), expected_at_);
    if (parent.jumped_at_ != kNever && (jumped_at_ == kNever || jumped_at_ < parent.jumped_at_))
      jumped_at_ = parent.jumped_at_;
  }

  // A leader reports the stamp of an entry that it proposes. The stamp may have been read a while before `now`.
  void led(uint64_t stamp_ms, Instant now) {
    if (std::exchange(may_have_been_down_, false)) expect(from_ms_, from_);
    note_forward_jump(stamp_ms, now);
    expect(stamp_ms, now);
    newest_ms_ = std::max(newest_ms_, stamp_ms);
    if (stamp_ms > extrapolated_ms(now)) restart(stamp_ms, now);
  }
  // A follower reports the stamp of an entry that it has applied. Its time continues from that stamp, so that the
  // amounts by which the replicas' clocks are ahead do not add up.
  void followed(uint64_t stamp_ms, Instant now) {
    ahead_since_ = kNever;
    if (stamp_ms <= newest_ms_ && newest_ms_ - stamp_ms <= kFarAheadMs) return;
    note_forward_jump(stamp_ms, now);
    // Old entries that are applied late say nothing about the present time.
    if (stamp_ms < newest_ms_ || stamp_ms > expected_ms(now)) expect(stamp_ms, now);
    newest_ms_ = stamp_ms;
    restart(stamp_ms, now);
  }
  uint64_t time_ms(uint64_t wall_ms, Instant now) const {
    return std::max({wall_ms, newest_ms_, extrapolated_ms(now)});
  }
  uint64_t newest_ms() const { return newest_ms_; }
  // Whether a recent stamp has advanced much further than the monotonic clock.
  bool has_jumped_forward_within(Duration time, Instant now) const {
    return jumped_at_ != kNever && now < jumped_at_ + time;
  }

  // A leader asks this from time to time. True: the range has been far ahead for so long that it shall go back to
  // `wall_ms`. `confirmed` says that most nodes agree with `wall_ms`.
  bool stays_ahead(uint64_t wall_ms, bool confirmed, Instant now) {
    const bool ahead = confirmed && time_ms(wall_ms, now) > wall_ms + kFarAheadMs;
    ahead_since_ = ahead ? std::min(ahead_since_, now) : kNever;
    return ahead && now - ahead_since_ >= kGoesBackAfter;
  }
  void go_back(uint64_t wall_ms, Instant now) {
    newest_ms_ = wall_ms;
    expect(wall_ms, now);
    restart(wall_ms, now);
  }

 private:
  static constexpr Duration kSlowMillisecond = kMillisecond * 5 / 4;

  void note_forward_jump(uint64_t stamp_ms, Instant now) {
    if (expected_ms_ != 0 && stamp_ms > expected_ms_ + kFarAheadMs && stamp_ms > expected_ms(now) + kFarAheadMs)
      jumped_at_ = now;
  }
  void expect(uint64_t time_ms, Instant at) {
    expected_ms_ = time_ms;
    expected_at_ = at;
  }
  uint64_t expected_ms(Instant now) const { return expected_ms_ + (now - std::min(now, expected_at_)) / kMillisecond; }
  void restart(uint64_t stamp_ms, Instant now) {
    from_ms_ = stamp_ms;
    from_ = now;
  }
  uint64_t extrapolated_ms(Instant now) const {
    return from_ms_ == 0 || now < from_ ? from_ms_ : from_ms_ + (now - from_) / kSlowMillisecond;
  }

  uint64_t newest_ms_ = 0;
  uint64_t from_ms_ = 0;
  Instant from_ = 0;
  Instant ahead_since_ = kNever;
  // Without a jump, the stamps continue from this time at the pace of the monotonic clock.
  uint64_t expected_ms_ = 0;
  Instant expected_at_ = 0, jumped_at_ = kNever;
  bool may_have_been_down_ = false;
};

}  // namespace cairn::server
