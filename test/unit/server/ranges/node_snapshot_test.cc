// Snapshots that take long: of ranges with many files, from and to slow disks.
#include <catch2/catch.hpp>

#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"
#include "test/support/test_cluster.h"

using namespace cairn;
using namespace cairn::server;
using cairn::test::bulk;
using cairn::test::HarnessNode;
using cairn::test::TestCluster;

namespace {

// Three nodes; the third one was away for so long that it needs snapshots. Background work is slow from now on.
struct Slow {
  std::vector<std::string> log;
  TestCluster c;

  explicit Slow(uint32_t ranges = 1)
      : c([ranges](size_t, NodeOptions& o) {
          o.ranges = ranges;
          o.store.compression = storage::Compression::kNone;
          o.replica.catchup_bytes = 1 << 10;
          o.replica.snapshot_catchup_bytes = 1 << 20;
          o.raft.held_bytes_max = 1 << 10;
          o.snapshot_chunk_bytes = 4 << 10;
          o.snapshot_window_bytes = 16 << 10;
        }) {
    c.stop(*c.nodes[2]);
    for (int i = 0; i < 100; ++i) REQUIRE(ask({"SET", "k" + std::to_string(i), std::string(2000, 'v')}) == "+OK\r\n");
    for (int round = 0; round < 3; ++round) {
      REQUIRE(ask({"SET", "more", std::string(2000, 'v')}) == "+OK\r\n");
      for (size_t node = 0; node < 2; ++node) {
        for (uint32_t range = 1; range <= ranges; ++range)
          c.nodes[node]->node->replicas().at({range})->tablet().flush();
      }
      c.h.run_for(kSecond);
    }
    c.start(*c.nodes[2]);
  }
  std::string ask(const std::vector<std::string>& argv) { return c.ask(*c.nodes[0], argv); }
  Replica& replica(size_t node) { return *c.nodes[node]->node->replicas().at({1}); }
  // One slice of background work in every `pause`.
  template <class Done>
  bool crawl(Done done, Duration pause, Duration limit) {
    c.h.background_hangs = true;
    const Instant end = c.h.machine.clock.now() + limit;
    while (!done() && c.h.machine.clock.now() < end) {
      (void)c.h.machine.background.run_one();
      c.h.run_for(pause);
    }
    c.h.background_hangs = false;
    return done();
  }
  uint64_t failed() {
    uint64_t sum = 0;
    for (const HarnessNode* node : c.nodes) sum += node->node->data_plane().snapshots().metrics().failed.get();
    return sum;
  }
};

}  // namespace

TEST_CASE("a snapshot whose files take minutes to read arrives at the first attempt") {
  Slow s;
  const auto received = [&] { return s.c.nodes[2]->node->data_plane().snapshots().metrics().received.get() > 0; };
  CHECK(s.crawl(received, 2 * kSecond, 1200 * kSecond));
  CHECK(s.failed() == 0);
  REQUIRE(s.ask({"SET", "last", "x"}) == "+OK\r\n");
  s.c.wait([&] { return s.replica(2).applied() == s.replica(0).applied(); }, "the third node to catch up");
}

TEST_CASE("what is written while a snapshot is on its way comes from the log, not with another snapshot") {
  Slow s;
  size_t written = 0;
  const auto received = [&] {
    REQUIRE(s.ask({"SET", "w" + std::to_string(written % 50), std::string(1000, 'w')}) == "+OK\r\n");
    if (++written % 10 == 0) {  // after it the log may begin later
      for (size_t node = 0; node < 2; ++node) s.replica(node).tablet().flush();
    }
    return s.c.nodes[2]->node->data_plane().snapshots().metrics().received.get() > 0;
  };
  CHECK(s.crawl(received, 100 * kMillisecond, 1200 * kSecond));
  REQUIRE(written > 50);
  s.c.wait([&] { return s.replica(2).applied() == s.replica(0).applied(); }, "the third node to catch up");
  CHECK(s.c.nodes[2]->node->data_plane().snapshots().metrics().received.get() == 1);
  CHECK(s.failed() == 0);
}

TEST_CASE("a snapshot whose frames are dropped with a failed dial goes on without waiting for its timeout") {
  Slow s;
  const auto received = [&] { return s.c.nodes[2]->node->data_plane().snapshots().metrics().received.get() > 0; };
  DataPlane* sender = nullptr;
  const auto sends = [&](uint64_t done_bytes) {
    for (size_t node = 0; node < 2; ++node) {
      for (const SnapshotTransfer& transfer : s.c.nodes[node]->node->data_plane().snapshots().transfers()) {
        if (transfer.range == RangeId{1} && transfer.started && transfer.done_bytes >= done_bytes)
          sender = &s.c.nodes[node]->node->data_plane();
      }
    }
    return sender != nullptr;
  };
  const uint64_t arrived_bytes = GENERATE(0, 1);  // With none, the receiver never hears that the transfer has begun.
  CAPTURE(arrived_bytes);
  REQUIRE(s.crawl([&] { return sends(arrived_bytes); }, kMillisecond, 5 * kSecond));
  s.c.h.only_heartbeats_to = s.c.nodes[2]->options.addresses.peer;
  s.c.h.run_for(200 * kMillisecond);
  s.c.h.only_heartbeats_to.clear();
  REQUIRE_FALSE(received());

  static_cast<TransportEvents&>(*sender).on_unsent(s.c.nodes[2]->node->identity().node, Channel::kBulk);
  s.c.h.run_for(3 * kSecond);
  CHECK(received());
  CHECK(s.failed() == 0);
}

TEST_CASE("failed dials do not make a node hold more snapshots for one peer than it may send at once") {
  constexpr uint32_t kRanges = 12;
  Slow s(kRanges);
  const NodeId receiver = s.c.nodes[2]->node->identity().node;
  const auto transfers = [&](size_t node) { return s.c.nodes[node]->node->data_plane().snapshots().transfers(); };
  const auto at_once = static_cast<size_t>(s.c.nodes[0]->options.moves.snapshots_at_once);
  const auto some_wait = [&] { return transfers(0).size() > at_once || transfers(1).size() > at_once; };
  REQUIRE(s.crawl(some_wait, kMillisecond, 5 * kSecond));
  s.c.h.only_heartbeats_to = s.c.nodes[2]->options.addresses.peer;
  for (int dial = 0; dial < 4; ++dial) {
    s.c.h.run_for(100 * kMillisecond);
    for (size_t node = 0; node < 2; ++node) {
      static_cast<TransportEvents&>(s.c.nodes[node]->node->data_plane()).on_unsent(receiver, Channel::kBulk);
      CHECK(static_cast<size_t>(std::ranges::count_if(transfers(node), &SnapshotTransfer::started)) <= at_once);
    }
    s.c.h.only_heartbeats_to.clear();  // The leaders learn again that their replicas need snapshots.
    s.c.h.run_for(kMillisecond);
    s.c.h.only_heartbeats_to = s.c.nodes[2]->options.addresses.peer;
  }
  s.c.h.only_heartbeats_to.clear();
  const Counter& received = s.c.nodes[2]->node->data_plane().snapshots().metrics().received;
  s.c.wait([&] { return received.get() >= kRanges; }, "all snapshots");
}
