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
            id, {1}, options, *this, [this](const PeerReport& report) { peer = report.liveness; }, kSecond, true) {
    links.set_peers({{1}, {2}});
  }
  void set_address(NodeId /*node*/, const std::string& /*address*/) override {}
  void send(NodeId /*to*/, Channel /*channel*/, std::string frame) override { sent.push_back(std::move(frame)); }
  void flush() override {}
  uint64_t queued_bytes(NodeId /*to*/, Channel /*channel*/) const override { return 0; }
  void call(const std::string& /*address*/, std::string /*request*/, CallDone /*done*/) override {}

  NodeId id;
  consensus::PeerLiveness peer;
  std::vector<std::string> sent;
  Instant tick_at = 0;
  bool runs = true;
  NodeLinks links;
};

struct LinkPair {
  explicit LinkPair(const LinkOptions& second = {}) : two(2, second) { run(kSecond); }
  void run(Duration time) {
    for (const Instant end = now + time; now < end; now += kMillisecond) {
      for (auto [end_point, other] : {std::pair(&one, &two), std::pair(&two, &one)}) {
        if (!end_point->runs) continue;
        if (now >= end_point->tick_at) end_point->tick_at = end_point->links.tick(now, true, 0, calm);
        for (const std::string& frame : std::exchange(other->sent, {}))
          end_point->links.on_frame(now, {other->id, {1}}, frame);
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

TEST_CASE("a dead peer is given up at the end of a short promise, a silent one after a quarter of a second") {
  CHECK(LinkPair().until_withdrawn(true) <= 103);
  const uint64_t silent = LinkPair().until_withdrawn(false);
  CHECK((silent >= 225 && silent <= 253));
}

TEST_CASE("calm nodes hold their leases with fewer heartbeats, and are given up a little later") {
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

TEST_CASE("a peer that names no lengths gets the long promise that it counts on") {
  const LinkOptions first_version{.heartbeat = 50 * kMillisecond, .short_promise = 0};
  CHECK(LinkPair(first_version).until_withdrawn(true) >= 350);
  CHECK(LinkPair(first_version).until_withdrawn(false) >= 750);
}

TEST_CASE("a peer that has stalled lately may stall for longer") {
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
