// What a leader does for a follower without room, step by step.
#include "server/ranges/stale_copy.h"

#include <catch2/catch.hpp>

namespace cairn::server {
namespace {

// The follower lacks entries, and the leader has flushed them.
struct LeaderOfStaleCopy {
  using Step = StaleCopy::Step;

  // Returns the first step other than waiting, or kWait if none comes in that time.
  Step step_within(Duration time, bool writes = false) {
    for (const Instant end = facts.now + time; facts.now < end; facts.now += 100 * kMillisecond) {
      if (writes) facts.applied = facts.applied.next();
      if (const Step step = copy.choose_next_step(facts); step != Step::kWait) return step;
    }
    return Step::kWait;
  }
  void offer_first() {
    REQUIRE(step_within(4 * kSecond) == Step::kOffer);
    copy.record_snapshot_offer(facts);
  }

  StaleCopy copy;
  StaleCopy::Facts facts{.now = kSecond,
                         .match = {10},
                         .applied = {20},
                         .flushed = {20},
                         .bytes = 1000,
                         .live_bytes = 1000,
                         .refused_bytes = std::nullopt};
};

}  // namespace

TEST_CASE_METHOD(LeaderOfStaleCopy,
                 "a full follower that still takes entries, or has them all, is offered no snapshot") {
  for (int round = 0; round < 5; ++round, facts.match = facts.match.next())
    CHECK(step_within(2 * kSecond) == Step::kWait);
  facts.match = facts.applied;
  CHECK(step_within(100 * kSecond) == Step::kWait);
}

TEST_CASE_METHOD(LeaderOfStaleCopy, "for a full follower, the leader flushes, compacts and then offers one snapshot") {
  offer_first();
  facts.refused_bytes = GENERATE(std::optional<uint64_t>(), std::optional<uint64_t>(1000));
  REQUIRE(step_within(100 * kSecond) == Step::kWait);
  facts.applied = {30};
  REQUIRE(step_within(2 * kSecond) == Step::kFlush);
  facts.flushed = facts.applied;
  facts.live_bytes = 500;
  REQUIRE(step_within(kSecond) == Step::kCompact);
  copy.record_compaction_result(facts, true, facts.now);
  facts.bytes = 520;
  REQUIRE(step_within(kSecond) == Step::kOffer);
  copy.record_snapshot_offer(facts);
  facts.refused_bytes.reset();
  CHECK(step_within(1000 * kSecond) == Step::kWait);
}

TEST_CASE_METHOD(LeaderOfStaleCopy,
                 "a leader does not compact for a full follower whose replica is smaller than the live rows") {
  facts.live_bytes = 800;
  offer_first();
  facts.refused_bytes = 700;
  CHECK(step_within(1000 * kSecond) == Step::kWait);
}

TEST_CASE_METHOD(LeaderOfStaleCopy, "a compaction for a full follower is repeated only if it has failed") {
  facts.live_bytes = 900;
  facts.refused_bytes = 1000;
  REQUIRE(step_within(4 * kSecond) == Step::kCompact);
  copy.record_compaction_result(facts, false, facts.now);
  CHECK(step_within(2 * kSecond) == Step::kWait);
  REQUIRE(step_within(2 * kSecond) == Step::kCompact);
  copy.record_compaction_result(facts, true, facts.now);
  CHECK(step_within(1000 * kSecond) == Step::kWait);
}

TEST_CASE_METHOD(LeaderOfStaleCopy, "writes that never pause delay the snapshot for a full follower by half a minute") {
  facts.refused_bytes = 2000;
  CHECK(step_within(29 * kSecond, true) == Step::kWait);
  REQUIRE(step_within(2 * kSecond, true) == Step::kFlush);
  facts.flushed = facts.applied;
  CHECK(step_within(kSecond, true) == Step::kOffer);
}

}  // namespace cairn::server
