// The time that a script sees, and the processor time for which it leaves the loop.
#include <catch2/catch.hpp>

#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

// While `step` is not 0, each reading of this clock is so much later than the one before.
struct RacingClock final : Clock {
  explicit RacingClock(const Clock& steady) : base(steady) {}
  Instant now() const override { return base.now() + (ahead += step); }
  uint64_t wall_ms() const override { return base.wall_ms(); }
  uint64_t wall_us() const override { return base.wall_us() + base.now() % kMillisecond / kMicrosecond; }

  const Clock& base;
  Duration step = 0;
  mutable Duration ahead = 0;
};

TEST_CASE("a short script moves off the loop for its processor time, and not for time in which it was descheduled") {
  const bool has_processor = GENERATE(false, true);
  test::NodeHarness h;
  RacingClock clock(h.machine.clock);
  h.clocks["one"] = &clock;
  if (!has_processor) h.processor_time = [] { return Duration{0}; };
  NodeOptions options = test::NodeHarness::options("one");
  options.bootstrap = options.whole = true;
  options.initial_nodes = options.replication_factor = 1;
  test::HarnessNode& node = h.start(options);
  REQUIRE(h.run_until([&] { return node.node->ready(nullptr); }));
  h.run_for(kSecond);

  clock.step = kMillisecond;
  node.session->on_input(test::request({"EVAL", "for i = 1, 20000 do end return 7", "1", "k"}));
  clock.step = 0;
  std::string reply = node.take();
  CHECK(reply.empty() == has_processor);
  REQUIRE(h.run_until([&] { return !(reply += node.take()).empty(); }));
  CHECK(reply == ":7\r\n");
  h.stop("one:7379");
}

const std::string kReturnsTime = " local t = redis.call('TIME') return t[1] * 1000000 + t[2]";

TEST_CASE("TIME in a script has the microseconds of the clock") {
  test::NodeHarness h;
  RacingClock clock(h.machine.clock);
  h.clocks["one"] = &clock;
  NodeOptions options = test::NodeHarness::options("one");
  options.bootstrap = true;
  options.initial_nodes = options.replication_factor = 1;
  test::HarnessNode& node = h.start(options);
  REQUIRE(h.run_until([&] { return node.node->ready(nullptr); }));
  h.run_for(kSecond);
  const std::string work = GENERATE("", "for i = 1, 4e5 do end");
  for (int user = 0; user < 20; ++user) {
    h.run_for(137 * kMicrosecond);
    const uint64_t before = clock.wall_us();
    node.session->on_input(test::request({"EVAL", work + kReturnsTime, "1", std::to_string(user)}));
    std::string reply;
    REQUIRE(h.run_until([&] { return !(reply += node.take()).empty(); }));
    CHECK(std::stoull(reply.substr(1)) >= before);
    CHECK(std::stoull(reply.substr(1)) <= clock.wall_us() + 2);
  }
  h.stop("one:7379");
}

TEST_CASE("TIME rises through short and long scripts on a key, and at a leader whose clock is behind") {
  test::QuietRange c;
  const std::string writes = "redis.call('INCR', KEYS[1]) for i = 1, 20 do redis.call('TIME') end" + kReturnsTime;
  const test::QuietRange::Words brief{"EVAL", writes, "1", "k"}, slow = c.long_script(writes, "k");
  std::string last;
  for (int round = 0; round < 3; ++round) {
    Session& session = c.client(c.leader());
    c.send(session, {brief, slow, brief, slow, slow, brief});
    for (const std::string& time : c.replies(session, 6)) {
      REQUIRE_THAT(time, Catch::StartsWith(":"));
      CHECK(time > std::exchange(last, time));
    }
    test::HarnessNode& heir = c.follower();
    c.clock_of(heir).ahead_ms = c.clock_of(c.leader()).ahead_ms - 300;
    c.order({.kind = Request::Kind::kTransfer, .range = c.range, .node = heir.node->identity().node});
    c.wait([&] { return c.replica(heir).leads(); }, "the transfer");
  }
}

TEST_CASE("TIME of scripts that only read rises at a leader whose clock is behind") {
  test::QuietRange c;
  const test::QuietRange::Words reads{"EVAL", "redis.call('GET', KEYS[1])" + kReturnsTime, "1", "k"};
  test::HarnessNode &first = c.leader(), &heir = c.follower();
  c.clock_of(first).ahead_ms = 1900;
  c.h.run_for(6 * kSecond);
  const std::string before = c.ask(first, reads);
  REQUIRE_THAT(before, Catch::StartsWith(":"));
  if (GENERATE(false, true)) {
    c.stop(first);
  } else {
    c.order({.kind = Request::Kind::kTransfer, .range = c.range, .node = heir.node->identity().node});
    c.wait([&] { return c.replica(heir).leads(); }, "the transfer");
  }
  CHECK(c.ask(heir, reads) > before);
}

}  // namespace
}  // namespace cairn::server
