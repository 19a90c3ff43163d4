// A script leaves the loop for the processor time that it has used, and not for the time that has passed.
#include <catch2/catch.hpp>

#include "test/support/node_harness.h"

namespace cairn::server {
namespace {

// While `step` is not 0, each reading of this clock is so much later than the one before.
struct RacingClock final : Clock {
  explicit RacingClock(const Clock& steady) : base(steady) {}
  Instant now() const override { return base.now() + (ahead += step); }
  uint64_t wall_ms() const override { return base.wall_ms(); }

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

}  // namespace
}  // namespace cairn::server
