#include "server/coordination/cut/stalled_ranges.h"

#include <catch2/catch.hpp>

namespace cairn::server {
namespace {

struct FailingRanges {
  using Cause = StalledRanges::Cause;
  static constexpr RangeId kFirst{4}, kSecondRange{9};

  void fail_for(Duration time, RangeId range, Cause cause) {
    stalled.note_failure(range, cause, now);
    for (const Instant end = now + time; now < end;) stalled.note_failure(range, cause, now += kSecond);
  }

  StalledRanges stalled;
  Instant now = 100 * kSecond;
};

TEST_CASE_METHOD(FailingRanges, "a snapshot waits longer for a range that can still elect a leader") {
  CHECK_FALSE(stalled.gives_up(kFirst, false, now));
  fail_for(StalledRanges::kWithMajority - kSecond, kFirst, Cause::kNoLeader);
  CHECK_FALSE(stalled.gives_up(kFirst, true, now));
  SECTION("it is given up in the end") {
    fail_for(kSecond, kFirst, Cause::kNoLeader);
    CHECK(stalled.gives_up(kFirst, true, now));
    CHECK(stalled.gives_up(kFirst, true, now + 60 * kSecond));
  }
  SECTION("an unrelated failure starts the time again") {
    now += StalledRanges::kForgottenAfter + 1;
    fail_for(kSecond, kFirst, Cause::kNoLeader);
    CHECK_FALSE(stalled.gives_up(kFirst, true, now));
  }
}

TEST_CASE_METHOD(FailingRanges, "a snapshot asks a range again when its majority or the system range returns") {
  fail_for(StalledRanges::kWithoutMajority, kFirst, Cause::kNoLeader);
  REQUIRE(stalled.gives_up(kFirst, false, now));
  if (const bool has_majority = GENERATE(false, true); !has_majority) {
    stalled.forget_all();
  } else {
    CHECK_FALSE(stalled.gives_up(kFirst, true, now));
  }
  CHECK_FALSE(stalled.gives_up(kFirst, false, now));
}

TEST_CASE_METHOD(FailingRanges,
                 "a snapshot skips a range that a transaction holds only if another range is unavailable") {
  fail_for(14 * kSecond, kFirst, Cause::kHeldByTransaction);
  CHECK_FALSE(stalled.gives_up(kFirst, true, now));
  fail_for(StalledRanges::kWithoutMajority, kSecondRange, Cause::kNoLeader);
  REQUIRE(stalled.gives_up(kSecondRange, false, now));
  CHECK(stalled.gives_up(kFirst, true, now));
}

}  // namespace
}  // namespace cairn::server
