// How a quorum confirms reads: by the witness that comes with a forwarded command, or by one round for all ranges.
#include <catch2/catch.hpp>

#include "test/support/test_cluster.h"

namespace cairn::test {
namespace {

struct ConfirmedReads : TestCluster {
  static constexpr std::string_view kValue = "$1\r\nv\r\n";

  explicit ConfirmedReads(uint32_t voters = 3)
      : TestCluster({.nodes = voters},
                    [voters](size_t, server::NodeOptions& options) { options.replication_factor = voters; }) {
    for (HarnessNode* node : nodes) {
      if (node != &leader) followers.push_back(node);
    }
    REQUIRE(ask(leader, {"SET", "key", "v"}) == "+OK\r\n");
    h.run_for(100 * kMillisecond);
  }
  ~ConfirmedReads() { stop_all(); }

  const server::ReplicaMetrics& counts() const { return leader.node->data_plane().counters().replica; }
  // Counts the frames of a kind that the leader sends from now on.
  void count_frames(server::FrameKind kind) {
    leader.node->data_plane().sender().set_observer([this, kind](NodeId, std::string_view frame) {
      frames += server::frame_kind(frame) == static_cast<uint8_t>(kind) ? 1 : 0;
    });
  }
  // Returns the reply if it comes within the limit. The event makes the node send its frames before any time passes.
  std::string get_within(HarnessNode& node, Duration limit) {
    h.machine.loop.post([] {});
    return ask(node, {"GET", "key"}, limit);
  }

  HarnessNode& leader = leader_of("key");
  std::vector<HarnessNode*> followers;
  size_t frames = 0;
};

TEST_CASE_METHOD(ConfirmedReads, "a read that one of three voters forwards needs no round") {
  const uint64_t witnessed = counts().reads_by_witness.get();
  count_frames(server::FrameKind::kWitnessRequest);
  CHECK(ask(*followers[0], {"GET", "key"}) == kValue);
  CHECK(ask(*followers[1], {"SETNX", "key", "w"}) == ":0\r\n");
  CHECK(counts().reads_by_witness.get() >= witnessed + 2);
  CHECK(frames == 0);
}

TEST_CASE("of five voters, a leader and the forwarding node confirm no read by themselves",
          "[one-witness-is-a-quorum]") {
  ConfirmedReads c(5);
  CHECK(c.ask(*c.followers[0], {"GET", "key"}) == c.kValue);
  for (size_t i = 1; i < c.followers.size(); ++i) c.cut_link(c.leader, *c.followers[i]);
  CHECK(c.get_within(*c.followers[0], 100 * kMillisecond).empty());
}

TEST_CASE("the reads of all ranges of a leader share one frame to each peer that the quorum needs") {
  const uint32_t voters = GENERATE(3U, 5U);
  ConfirmedReads c(voters);
  std::map<RangeId, server::Session*> readers;
  c.count_frames(server::FrameKind::kWitnessRequest);
  for (int i = 0; i < 100; ++i) {
    const std::string key = std::to_string(i);
    if (&c.leader_of(key) != &c.leader || readers.contains(c.range_of(key))) continue;
    c.send(*(readers[c.range_of(key)] = &c.client(c.leader)), {{"GET", key}});
  }
  REQUIRE(readers.size() >= (voters == 3 ? 2 : 1));
  for (const auto& [range, reader] : readers) CHECK(c.receive(*reader) == "$-1\r\n");
  CHECK(c.frames == voters / 2);
}

TEST_CASE("a silent peer delays only the first read") {
  ConfirmedReads c(GENERATE(3U, 5U));
  c.cut_link(c.leader, *c.followers[GENERATE(0, 1)]);
  CHECK(c.get_within(c.leader, 20 * kMillisecond) == c.kValue);
  for (int read = 0; read < 10; ++read) CHECK(c.get_within(c.leader, kMillisecond) == c.kValue);
}

TEST_CASE_METHOD(ConfirmedReads, "a leader has a lease only once a write needs one, and reads do not use it",
                 "[lease-reads-setting-ignored]") {
  const auto has_lease = [&] {
    return leader.node->replicas().at(range_of("key"))->core().may_serve(h.machine.clock.now() + kMillisecond);
  };
  CHECK_FALSE(h.run_until(has_lease, kSecond));
  REQUIRE(ask(leader, {"CAIRN.WITH", "ONE", "SET", "key", "w"}) == "+OK\r\n");
  wait(has_lease, "a lease", 300 * kMillisecond);
  cut_off(leader);
  server::Session& reader = client(leader);
  send(reader, {{"GET", "key"}});
  h.machine.loop.post([] {});
  CHECK(ask(leader, {"CAIRN.WITH", "ONE", "SET", "key", "x"}, 50 * kMillisecond) == "+OK\r\n");
  CHECK(take(reader).empty());
}

}  // namespace
}  // namespace cairn::test
