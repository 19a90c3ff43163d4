// The checks behind /livez?loop and /readyz?caught_up. test/process/operating/run_helm_pods.py asks real nodes.
#include <catch2/catch.hpp>

#include "server/admin/catch_up_check.h"
#include "server/admin/loop_watchdog.h"
#include "test/unit/storage/fakes.h"

namespace cairn::server {
namespace {

// A node with the system range 0 and the ranges 1 and 2. All leaders have committed entry 10.
struct ScriptedCatchUpSource final : CatchUpSource {
  std::string reason;
  std::vector<RangeId> held{{0}, {1}, {2}};
  std::map<uint64_t, uint64_t> applied{{0, 10}, {1, 10}, {2, 10}};
  std::set<uint64_t> leaderless, learners;
  std::vector<uint64_t> asked;
  bool hears_a_leader = true;

  std::string obstacle() const override { return reason; }
  std::vector<RangeId> ranges() const override { return held; }
  void ask_leader(RangeId range, Answered done) override {
    asked.push_back(range.value);
    if (leaderless.contains(range.value)) return done(std::nullopt);
    done(LeaderAnswer{.commit = {10}, .matters = !learners.contains(range.value)});
  }
  bool has_applied(RangeId range, LogIndex index) const override { return applied.at(range.value) >= index.value; }
  bool knows_a_leader() const override { return hears_a_leader; }
};

struct CatchUpRig {
  storage::test::FakeClock clock;
  storage::test::FakeLoop loop{clock};
  std::shared_ptr<ScriptedCatchUpSource> node = std::make_shared<ScriptedCatchUpSource>();
  std::shared_ptr<CatchUpCheck> check = std::make_shared<CatchUpCheck>(node, clock, loop);

  std::string probe() {
    std::vector<std::string> answers;
    check->run([&](const std::string& obstacle) { answers.push_back(obstacle); });
    while (answers.empty()) REQUIRE((loop.run_one() || loop.fire_timer()));
    REQUIRE(answers.size() == 1);
    return answers.front();
  }
};

}  // namespace

TEST_CASE_METHOD(CatchUpRig,
                 "a node is not caught up while one of its voters lags, and only that range's leader is asked again") {
  node->applied[2] = 9;
  const Instant began = clock.now();
  CHECK(probe() == "replicas here are behind their leaders: 1, starting with range 2");
  CHECK(clock.now() - began == kSecond);
  loop.run_after(500 * kMillisecond, [&] { node->applied[2] = 10; });
  CHECK(probe().empty());
  CHECK(node->asked == std::vector<uint64_t>{0, 1, 2, 2});
}

TEST_CASE_METHOD(CatchUpRig, "catching up waits for a leader's answer, but not for a learner") {
  node->applied[1] = 0;
  node->learners = {1};
  node->leaderless = {2};
  CHECK(probe() == "no leader of range 2 answers");
  node->leaderless.clear();
  CHECK(probe().empty());
}

TEST_CASE_METHOD(CatchUpRig, "replicas that a node learns of while it catches up are checked too") {
  node->applied[0] = 3;
  loop.run_after(100 * kMillisecond, [&] {
    node->applied[0] = 10;
    node->reason = "a former self is still a member";
  });
  CHECK(probe() == "a former self is still a member");
  CHECK(node->asked == std::vector<uint64_t>{0});
  node->reason.clear();
  node->held.push_back({3});
  node->applied[3] = 0;
  CHECK(probe().contains("range 3"));
}

TEST_CASE_METHOD(CatchUpRig, "a second probe during an examination asks no leader again") {
  std::string first = "unanswered";
  check->run([&](const std::string& obstacle) { first = obstacle; });
  CHECK(probe().contains("being compared"));
  while (loop.run_one()) {
  }
  CHECK(first.empty());
  CHECK(node->asked == std::vector<uint64_t>{0, 1, 2});
}

TEST_CASE_METHOD(CatchUpRig, "a node that has caught up stays ready as long as it knows any leader") {
  REQUIRE(probe().empty());
  node->reason = "1 of the 3 ranges here knows no leader";
  node->applied[1] = 0;
  CHECK(probe().empty());
  node->hears_a_leader = false;
  CHECK(probe() == "this node knows no leader of any range");
  node->hears_a_leader = true;
  CHECK(probe().empty());
}

TEST_CASE("the watchdog reports a loop that has stood still for 30 s, but not one that has yet to begin") {
  storage::test::FakeClock clock;
  storage::test::FakeLoop loop(clock);
  const auto watchdog = std::make_shared<LoopWatchdog>(clock);
  watchdog->watch(loop);
  clock.advance(3600 * kSecond);  // The node loads its data.
  CHECK(!watchdog->stall());

  REQUIRE(loop.run_one());
  for (int second = 0; second < 100; ++second) {
    REQUIRE(loop.fire_timer());
    CHECK(!watchdog->stall());
  }

  clock.advance(30 * kSecond - 1);
  CHECK(!watchdog->stall());
  clock.advance(1);
  CHECK(watchdog->stall() == 30 * kSecond);

  REQUIRE(loop.fire_timer());
  CHECK(!watchdog->stall());
}

}  // namespace cairn::server
