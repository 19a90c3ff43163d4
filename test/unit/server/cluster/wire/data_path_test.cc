// When the data connections to a peer count as stalled, late or blocked, and when they are only busy.
#include "server/cluster/wire/data_path.h"

#include <catch2/catch.hpp>

#include <functional>

using namespace cairn;
using namespace cairn::server;

namespace {

// Node 1 and node 2 probe each other. The faults hit only what node 1 sends.
struct ProbingPair {
  struct End {
    DataPath path;
    Traffic traffic;
  };

  ProbingPair() { run(2 * kSecond); }

  void run(Duration time) {
    for (const Instant end = now + time; now < end; now += 50 * kMillisecond) {
      one.traffic.sent += other_bytes;
      two.traffic.received += other_bytes;
      for (const ProbeFrame& probe : tick(one, two)) {
        if (passes(probe)) deliver(probe, one, two, true);
      }
      for (const ProbeFrame& probe : tick(two, one)) deliver(probe, two, one, passes({}));
    }
  }
  std::vector<ProbeFrame> tick(End& end, const End& peer) const {
    return end.path.check_path_and_make_probes({.now = now,
                                                .traffic = end.traffic,
                                                .distance = distance,
                                                .interval = DataPath::kInterval,
                                                .padded_interval = 4 * kSecond,
                                                .excused = excused,
                                                .misses_our_data = peer.path.stalled(),
                                                .probes_side_channels = true});
  }
  void deliver(const ProbeFrame& sent, End& from, End& to, bool answered) const {
    const std::string frame = sent.encode();
    if (sent.channel == Channel::kData) to.traffic.received += frame.size();
    const std::string answer =
        to.path.record_probe_and_make_answer(now, ProbeFrame::decode(frame).value_or(ProbeFrame())).encode();
    if (answered) from.path.record_probe_answer(now, ProbeAnswerFrame::decode(answer).value_or(ProbeAnswerFrame()));
  }
  void lose_connection(Channel channel) {
    for (End* end : {&one, &two}) end->path.record_connection_loss(now, channel, end->traffic);
  }

  Instant now = kSecond;
  End one, two;
  std::function<bool(const ProbeFrame&)> passes = [](const ProbeFrame&) { return true; };
  uint64_t other_bytes = 0;  // So many bytes of other frames arrive with each tick.
  Duration distance = 0;
  bool excused = false;
};

bool no_probe_passes(const ProbeFrame& /*probe*/) { return false; }
bool every_probe_passes(const ProbeFrame& /*probe*/) { return true; }

}  // namespace

TEST_CASE("a data path on which nothing arrives is stalled, until a probe comes again") {
  ProbingPair pair;
  pair.passes = no_probe_passes;
  pair.run(900 * kMillisecond);
  CHECK_FALSE(pair.two.path.stalled());
  pair.run(500 * kMillisecond);
  CHECK(pair.two.path.stalled());
  CHECK_FALSE(pair.one.path.stalled());
  pair.passes = every_probe_passes;
  pair.run(300 * kMillisecond);
  CHECK_FALSE(pair.two.path.stalled());
}

TEST_CASE("probes that wait behind a long queue are late only if the path moves few bytes") {
  const bool busy = GENERATE(false, true);
  ProbingPair pair;
  pair.passes = no_probe_passes;
  pair.other_bytes = busy ? 500'000 : 5000;
  pair.run(10 * kSecond);
  CHECK_FALSE(pair.two.path.stalled());
  CHECK(pair.one.path.late() == !busy);
  CHECK(pair.one.path.current_round_trip_time(pair.now) > 9 * kSecond);
}

TEST_CASE("a lagging range loop does not make a data connection count as stalled or late") {
  ProbingPair pair;
  pair.passes = no_probe_passes;
  pair.excused = true;
  pair.run(10 * kSecond);
  CHECK_FALSE(pair.two.path.stalled());
  CHECK_FALSE(pair.one.path.late());
}

TEST_CASE("the small frames of new connections do not hide an MTU black hole") {
  ProbingPair pair;
  pair.passes = [](const ProbeFrame& probe) { return !probe.padded; };
  pair.other_bytes = 100;
  for (int second = 1; second <= 10; ++second) {
    pair.lose_connection(Channel::kData);
    pair.run(kSecond);
    CHECK(pair.two.path.stalled() == (second > 1));
  }
}

TEST_CASE("a data connection that only one end has lost does not count as stalled") {
  ProbingPair pair;
  pair.two.path.record_connection_loss(pair.now, Channel::kData, pair.two.traffic);
  for (int tick = 0; tick < 100; ++tick) {
    pair.run(50 * kMillisecond);
    REQUIRE_FALSE(pair.two.path.stalled());
  }
}

TEST_CASE("a side channel is blocked only if its connection fails while its probes get no answer") {
  ProbingPair pair;
  pair.lose_connection(Channel::kLarge);
  CHECK_FALSE(pair.one.path.blocked(Channel::kLarge));
  pair.passes = [](const ProbeFrame& probe) { return probe.channel != Channel::kLarge; };
  pair.run(5 * kSecond);
  CHECK_FALSE(pair.one.path.blocked(Channel::kLarge));
  pair.lose_connection(Channel::kLarge);
  CHECK(pair.one.path.blocked(Channel::kLarge));
  CHECK_FALSE(pair.one.path.blocked(Channel::kBulk));
  CHECK_FALSE(pair.two.path.blocked(Channel::kLarge));
  pair.passes = every_probe_passes;
  pair.run(16 * kSecond);
  CHECK(pair.one.path.works(Channel::kLarge));
  CHECK_FALSE(pair.one.path.blocked(Channel::kLarge));
}

TEST_CASE("missing probes on a distant connection count as late only if it moves few other bytes") {
  const bool busy = GENERATE(false, true);
  ProbingPair pair;
  pair.distance = 70 * kMillisecond;
  pair.passes = no_probe_passes;
  pair.other_bytes = busy ? 15'000 : 1000;
  pair.run(10 * kSecond);
  CHECK(pair.one.path.late() == !busy);
}

TEST_CASE("a probe is given the time to pass the bytes that the socket has taken before it") {
  ProbingPair pair;
  pair.distance = 70 * kMillisecond;
  pair.passes = no_probe_passes;
  pair.one.traffic.sent += 500'000;
  pair.run(2 * kSecond);
  CHECK_FALSE(pair.one.path.late());
  pair.run(6 * kSecond);
  CHECK(pair.one.path.late());
}
