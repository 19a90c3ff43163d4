// How long two nodes support each other, and when one gives the other up.
#include "server/cluster/wire/node_links.h"

#include <catch2/catch.hpp>

using namespace cairn;
using namespace cairn::server;

namespace {

struct LinkEnd final : Transport {
  LinkEnd(uint64_t own, const LinkOptions& options)
      : id{own},
        links(
            id, {1}, options, *this, [this](const PeerReport& report) { peer = (last = report).liveness; }, kSecond,
            true) {
    links.set_peers({{1}, {2}});
  }
  void set_address(NodeId /*node*/, const std::string& /*address*/) override {}
  void send(NodeId /*to*/, Channel /*channel*/, std::string frame) override { sent.push_back(std::move(frame)); }
  void flush() override {}
  uint64_t queued_bytes(NodeId /*to*/, Channel /*channel*/) const override { return 0; }
  void call(const std::string& /*address*/, std::string /*request*/, CallDone /*done*/) override {}

  NodeId id;
  consensus::PeerLiveness peer;
  PeerReport last;
  std::vector<std::string> sent;
  Instant tick_at = 0;
  bool runs = true;
  bool deaf = false;
  NodeLinks links;
};

struct LinkPair {
  explicit LinkPair(const LinkOptions& second = {}) : two(2, second) { run(kSecond); }
  void run(Duration time) {
    for (const Instant end = now + time; now < end; now += kMillisecond) {
      for (auto [end_point, other] : {std::pair(&one, &two), std::pair(&two, &one)}) {
        if (!end_point->runs) continue;
        if (now >= end_point->tick_at) end_point->tick_at = end_point->links.tick(now, true, 0, calm);
        for (const std::string& frame : std::exchange(other->sent, {})) {
          if (!end_point->deaf) end_point->links.on_frame(now, {other->id, {1}}, frame);
        }
      }
    }
  }
  // Node 2 stands still. Returns the milliseconds until node 1 is free of its promise.
  uint64_t until_withdrawn(bool refused) {
    two.runs = false;
    if (refused) one.links.on_disconnected(now, two.id, true);
    const Instant began = now;
    while (one.peer.granted.value != 0) run(kMillisecond);
    CHECK(two.peer.held_until < now);
    return (now - began) / kMillisecond;
  }

  Instant now = kSecond;
  bool calm = false;
  LinkEnd one{1, {}}, two;
};

}  // namespace

TEST_CASE("a dead peer loses its lease support after 100 ms, and a silent one after 250 ms") {
  CHECK(LinkPair().until_withdrawn(true) <= 103);
  const uint64_t silent = LinkPair().until_withdrawn(false);
  CHECK((silent >= 225 && silent <= 253));
}

TEST_CASE("idle nodes keep their leases with fewer heartbeats, and detect a dead peer a little later") {
  LinkPair pair;
  pair.calm = true;
  for (int i = 0; i < 1000; ++i) {
    pair.run(kMillisecond);
    // An idle range loop hears of a renewal with its next tick.
    REQUIRE(pair.one.peer.held_until > pair.now + 50 * kMillisecond);
  }
  const uint64_t dead = pair.until_withdrawn(true);
  CHECK((dead >= 125 && dead <= 203));
}

TEST_CASE("a dead peer that uses no lease loses its support at once, but not before its earlier promises have ended") {
  LinkPair pair;
  pair.two.links.set_uses_leases(false);
  const bool has_just_stopped = GENERATE(false, true);
  pair.run(has_just_stopped ? 30 * kMillisecond : kSecond);
  CHECK((pair.one.peer.granted.value != 0 && pair.one.peer.held_until > pair.now));
  CHECK((pair.until_withdrawn(true) == 0) != has_just_stopped);
}

TEST_CASE("a peer that asks for a long promise keeps its support for so long") {
  CHECK(LinkPair({.short_promise = 400 * kMillisecond}).until_withdrawn(true) >= 375);
}

TEST_CASE("a peer that has stalled recently gets a longer timeout for a while") {
  LinkPair pair;
  pair.two.runs = false;
  pair.run(150 * kMillisecond);
  pair.two.runs = true;
  pair.run(kSecond);
  CHECK(pair.until_withdrawn(false) >= 550);
  pair.two.runs = true;
  pair.run(70 * kSecond);
  CHECK(pair.until_withdrawn(false) <= 253);
}

TEST_CASE("a node does not count its own pause against its peers") {
  LinkPair pair;
  const SupportEpoch epoch = pair.one.peer.granted;
  pair.now += 5 * kSecond;
  pair.run(kSecond);
  CHECK(pair.one.peer.granted == epoch);
}

TEST_CASE("a peer that sends but never answers loses its support, but only after its lease has ended") {
  LinkPair pair;
  pair.two.deaf = true;
  const Instant began = pair.now;
  while (pair.one.peer.granted.value != 0 && pair.now < began + kSecond) pair.run(kMillisecond);
  CHECK(pair.one.peer.granted.value == 0);
  CHECK(pair.two.peer.held_until < pair.now);
  pair.run(5 * kSecond);
  CHECK(pair.one.last.contact == PeerReport::Contact::kUnanswered);
  CHECK((!pair.one.peer.reachable && pair.one.peer.granted.value == 0));
  pair.two.deaf = false;
  pair.run(100 * kMillisecond);
  CHECK((pair.one.peer.reachable && pair.two.peer.reachable && pair.one.peer.granted.value != 0));
}

TEST_CASE("a peer with a stalled data connection, or a shunned one, loses its support only after its lease has ended") {
  const bool shuns = GENERATE(false, true);
  LinkPair pair;
  shuns ? pair.one.links.shun({2}, pair.now + kSecond)
        : pair.one.links.set_findings({.told = {.stalled = {{2}}}, .late = {}});
  for (int ms = 0; ms < 500; ++ms) {
    pair.run(kMillisecond);
    REQUIRE((pair.one.peer.granted.value != 0 || pair.two.peer.held_until < pair.now));
  }
  CHECK((!pair.one.peer.reachable && pair.one.peer.granted.value == 0));
  CHECK(pair.two.peer.reachable == shuns);
  pair.one.links.set_findings({});
  pair.run(600 * kMillisecond);
  CHECK((pair.one.peer.reachable && pair.two.peer.reachable));
}

TEST_CASE("a peer is slow if it keeps pausing, and not for one long pause") {
  LinkPair pair;
  const auto pause = [&](Duration stopped, Duration running) {
    pair.two.runs = false;
    pair.run(stopped);
    pair.two.runs = true;
    pair.run(running);
  };
  pause(3 * kSecond, 100 * kMillisecond);
  CHECK_FALSE(pair.one.last.slow);
  pair.run(5 * kSecond);
  for (int i = 0; i < 4; ++i) pause(450 * kMillisecond, 50 * kMillisecond);
  CHECK(pair.one.last.slow);
  pair.run(4 * kSecond);
  CHECK_FALSE(pair.one.last.slow);
}

TEST_CASE("a node that keeps pausing itself does not find a peer slow for the same pauses") {
  LinkPair pair;
  for (int i = 0; i < 40; ++i) {
    LinkEnd& pausing = i % 5 == 0 ? pair.one : pair.two;
    pausing.runs = false;
    pair.run(150 * kMillisecond);
    pausing.runs = true;
    pair.run(150 * kMillisecond);
    REQUIRE_FALSE(pair.one.last.slow);
  }
}

TEST_CASE("one pause of a node does not clear a peer that it has found slow") {
  LinkPair pair;
  for (int i = 0; i < 60; ++i) {
    LinkEnd& pausing = i == 20 ? pair.one : pair.two;
    pausing.runs = false;
    pair.run(200 * kMillisecond);
    pausing.runs = true;
    pair.run(100 * kMillisecond);
    if (i >= 15) REQUIRE(pair.one.last.slow);
  }
}
