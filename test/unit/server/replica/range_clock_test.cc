#include "server/replica/commit/range_clock.h"

#include <catch2/catch.hpp>

using namespace cairn;
using namespace cairn::server;

TEST_CASE("a range's time keeps advancing while wall clocks catch up with a clock that was ahead") {
  RangeClock clock;
  CHECK(clock.time_ms(5000, 0) == 5000);
  clock.led(35'000, kSecond);  // by a clock that was 30 s ahead, and is right again
  CHECK(clock.time_ms(5000, kSecond) == 35'000);
  CHECK(clock.time_ms(9000, 5 * kSecond) == 38'200);
  // The same for who follows, and leads later.
  RangeClock follower;
  follower.followed(35'000, kSecond);
  CHECK(follower.time_ms(9000, 5 * kSecond) == 38'200);
  follower.followed(36'000, 5 * kSecond);  // newer, and late
  CHECK(follower.time_ms(9000, 5 * kSecond) == 36'000);
  CHECK(follower.time_ms(90'000, 6 * kSecond) == 90'000);
}

TEST_CASE("a range's time loses no fractions when entries are stamped every half millisecond") {
  RangeClock clock;
  clock.led(100'000, 0);
  Instant now = 0;
  for (int i = 0; i < 20'000; ++i) {
    const uint64_t stamp = clock.time_ms(1000, now);
    now += kMillisecond / 2;
    clock.led(stamp, now);  // applied when the next one is under way
  }
  CHECK(clock.time_ms(1000, now) == 108'000);
}

TEST_CASE("a range's time does not go back for a slightly older timestamp") {
  RangeClock clock;
  clock.followed(1000, 10 * kSecond);
  clock.followed(900, 11 * kSecond);
  CHECK(clock.time_ms(0, 11 * kSecond) == 1800);
  clock.led(5000, 12 * kSecond);
  clock.led(4000, 13 * kSecond);
  CHECK(clock.time_ms(0, 13 * kSecond) == 5800);
  CHECK(clock.time_ms(0, 5 * kSecond) == 5000);  // a clock that is asked for the past
}

TEST_CASE("time in a range that is ahead runs slower until it meets the wall clock") {
  RangeClock clock;
  clock.led(104'000, 0);
  uint64_t before = 104'000;
  for (uint64_t second = 1; second <= 30; ++second) {
    const uint64_t wall_ms = 100'000 + 1000 * second;
    const uint64_t stamp = clock.time_ms(wall_ms, second * kSecond);
    CHECK(stamp - before == (second <= 20 ? 800 : 1000));
    CHECK((stamp == wall_ms) == (second >= 20));
    clock.led(before = stamp, second * kSecond);
  }
}

TEST_CASE("the idle time before a restart is a jump only for a leader that has not seen another one") {
  const bool has_seen_leader = GENERATE(false, true);
  RangeClock clock;
  clock.start(1'000'000, 2'000'000, kSecond);
  clock.followed(1'500'000, kSecond);  // The log is replayed.
  CHECK_FALSE(clock.has_jumped_forward_within(kSecond, kSecond));
  if (has_seen_leader) clock.note_other_leader();
  clock.led(2'001'000, 2 * kSecond);
  CHECK(clock.has_jumped_forward_within(kSecond, 2 * kSecond) == !has_seen_leader);
}

TEST_CASE("a range that comes from a split knows of its parent's jump, and takes no idle time for one") {
  const uint64_t jump_ms = GENERATE(0U, 60'000U);
  RangeClock parent, child;
  parent.led(1'000'000, kSecond);
  child.start(1'000'000, 1'100'000 + jump_ms, 101 * kSecond);
  child.inherit_jumps(parent);
  child.led(1'101'000 + jump_ms, 102 * kSecond);
  CHECK(child.has_jumped_forward_within(kSecond, 102 * kSecond) == (jump_ms != 0));
}

TEST_CASE("leaders and followers notice a stamp that is far ahead of the monotonic clock") {
  const auto report = GENERATE(&RangeClock::led, &RangeClock::followed);
  RangeClock clock;
  (clock.*report)(1'000'000, kSecond);
  (clock.*report)(1'104'000, 101 * kSecond);
  CHECK_FALSE(clock.has_jumped_forward_within(10 * kSecond, 101 * kSecond));
  (clock.*report)(1'111'000, 102 * kSecond);
  (clock.*report)(1'112'000, 103 * kSecond);
  CHECK(clock.has_jumped_forward_within(10 * kSecond, 111 * kSecond));
  CHECK_FALSE(clock.has_jumped_forward_within(10 * kSecond, 112 * kSecond));
}
