// The clock by which the keys of a range expire. Log entries carry its time as a stamp. It goes back only if it has
// been far ahead of the wall clock for a while.
#pragma once

#include <algorithm>
#include <cstdint>

#include "base/types.h"

namespace cairn::server {

// The time is that of the wall clock, unless the range is ahead of it because a clock was ahead or has stepped back.
// Then the time continues from the newest stamp at four fifths of the pace of the monotonic clock. So it neither stands
// still nor stays ahead: it meets the wall clock after five times the difference. Pure.
class RangeClock {
 public:
  static constexpr uint64_t kFarAheadMs = 5000;
  static constexpr Duration kGoesBackAfter = 10 * kSecond;

  // A leader reports the stamp of an entry that it proposes. The stamp may have been read a while before `now`.
  void led(uint64_t stamp_ms, Instant now) {
    note_forward_jump(stamp_ms, now);
    newest_ms_ = std::max(newest_ms_, stamp_ms);
    if (stamp_ms > extrapolated_ms(now)) restart(stamp_ms, now);
  }
  // A follower reports the stamp of an entry that it has applied. Its time continues from that stamp, so that the
  // amounts by which the replicas' clocks are ahead do not add up.
  void followed(uint64_t stamp_ms, Instant now) {
    ahead_since_ = kNever;
    if (stamp_ms <= newest_ms_ && newest_ms_ - stamp_ms <= kFarAheadMs) return;
    note_forward_jump(stamp_ms, now);
    newest_ms_ = stamp_ms;
    restart(stamp_ms, now);
  }
  uint64_t time_ms(uint64_t wall_ms, Instant now) const {
    return std::max({wall_ms, newest_ms_, extrapolated_ms(now)});
  }
  uint64_t newest_ms() const { return newest_ms_; }
  // Whether a recent stamp has advanced much further than the monotonic clock. To a replica that replays its log, a
  // long pause between two entries looks the same.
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
    restart(wall_ms, now);
  }

 private:
  static constexpr Duration kSlowMillisecond = kMillisecond * 5 / 4;

  void note_forward_jump(uint64_t stamp_ms, Instant now) {
    if (stamp_ms <= from_ms_ + kFarAheadMs || from_ms_ == 0) return;
    if (stamp_ms - from_ms_ - kFarAheadMs > (now - std::min(now, from_)) / kMillisecond) jumped_at_ = now;
  }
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
  Instant jumped_at_ = kNever;
};

}  // namespace cairn::server
