#include "sharding/downtime.h"

#include <catch2/catch.hpp>
#include <utility>
#include <vector>

#include "base/random.h"

namespace cairn::sharding {

TEST_CASE("what expires a day after its write is kept for a day of service, however the range pauses") {
  constexpr uint64_t kDayMs = Downtime::kRememberedMs;
  SeededRandom random(GENERATE(1, 2, 3));
  Downtime downtime;
  uint64_t now_ms = 1'700'000'000'000, served_ms = 0;
  std::vector<std::pair<uint64_t, uint64_t>> writes;  // The time of each write, and the service before it.
  size_t dropped = 0;
  for (int step = 0; step < 20'000; ++step) {
    const uint64_t gap_ms = random.below(random.chance(0.01) ? 3 * kDayMs : Downtime::kPauseMsMin);
    const uint64_t pause_ms = Downtime::pause_between(now_ms, now_ms + gap_ms);
    now_ms += gap_ms;
    served_ms += gap_ms - pause_ms;
    downtime.advance(now_ms, pause_ms);
    writes.emplace_back(now_ms, served_ms);
    for (; writes[dropped].first + kDayMs + downtime.total_ms <= now_ms; ++dropped)
      REQUIRE(served_ms - writes[dropped].second >= kDayMs);
    REQUIRE(served_ms - writes[dropped].second <= 4 * kDayMs);
  }
}

TEST_CASE("the pause of a clock that was far ahead is forgotten a day after the clock is corrected") {
  constexpr uint64_t kNowMs = 1'700'000'000'000, kAheadMs = 1000 * Downtime::kRememberedMs;
  Downtime downtime;
  downtime.advance(kNowMs + kAheadMs, kAheadMs);
  downtime.advance(kNowMs, 0);
  CHECK(downtime.total_ms == kAheadMs);
  downtime.advance(kNowMs + Downtime::kRememberedMs, 0);
  CHECK(downtime == Downtime());
}

}  // namespace cairn::sharding
