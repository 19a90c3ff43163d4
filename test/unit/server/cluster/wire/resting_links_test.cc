// The links of a large cluster: which of them rest, and how the nodes still notice a loss.
#include <catch2/catch.hpp>
#include <deque>
#include <set>

#include "server/cluster/wire/node_links.h"

using namespace cairn;
using namespace cairn::server;

namespace {

class LinkMesh {
 public:
  static constexpr uint64_t kNodes = 20;
  static constexpr uint32_t kRounds = 16;  // A resting link has a heartbeat every 1.2 s.

  struct End final : Transport {
    End(LinkMesh& owner, NodeId own)
        : mesh(owner),
          id(own),
          links(
              own, {1}, {}, *this, [this](const PeerReport& report) { peers[report.node] = report; }, kSecond, true) {}
    void set_address(NodeId /*node*/, const std::string& /*address*/) override {}
    void send(NodeId to, Channel /*channel*/, std::string frame) override {
      ++sent;
      if (!mesh.cut.contains({id, to})) mesh.frames_.push_back({mesh.now + mesh.delay_, id, to, std::move(frame)});
    }
    void flush() override {}
    uint64_t queued_bytes(NodeId /*to*/, Channel /*channel*/) const override { return 0; }
    void call(const std::string& /*address*/, std::string /*request*/, CallDone /*done*/) override {}

    LinkMesh& mesh;
    NodeId id;
    std::map<NodeId, PeerReport> peers;
    uint64_t sent = 0, write_delay_ps = 0;
    Instant tick_at = 0;
    bool runs = true, healthy = true;
    NodeLinks links;
  };

  explicit LinkMesh(Duration delay = 0) : delay_(delay) {
    std::vector<NodeId> ids;
    for (uint64_t id = 1; id <= kNodes; ++id) ids.push_back(ends.emplace_back(*this, NodeId{id}).id);
    for (End& end : ends) {
      end.links.set_peers(ids);
      end.links.set_rest_rounds(kRounds);
    }
    run(2 * kSecond);
  }

  // It checks all the time that no node holds a promise which its giver has withdrawn.
  void run(Duration time) {
    for (const Instant until = now + time; now < until; now += 5 * kMillisecond) {
      for (End& end : ends) {
        if (end.runs && now >= end.tick_at) end.tick_at = end.links.tick(now, end.healthy, end.write_delay_ps, true);
      }
      for (; !frames_.empty() && frames_.front().at <= now; frames_.pop_front()) {
        const Frame& frame = frames_.front();
        if (node(frame.to.value).runs) node(frame.to.value).links.on_frame(now, {frame.from, {1}}, frame.bytes);
      }
      for (const End& end : ends) {
        for (const auto& [peer, report] : end.peers) {
          if (report.liveness.held_until > now && seen(peer.value, end.id.value).granted != report.liveness.held)
            FAIL("node " << peer.value << " has broken its promise to node " << end.id.value);
        }
      }
    }
  }
  End& node(uint64_t id) { return ends.at(id - 1); }
  const consensus::PeerLiveness& seen(uint64_t by, uint64_t id) { return node(by).peers[NodeId{id}].liveness; }
  uint64_t hearers_of(uint64_t id) {
    return std::ranges::count_if(ends, [&](const End& end) { return end.runs && seen(end.id.value, id).reachable; });
  }

  Instant now = kSecond;
  std::deque<End> ends;
  std::set<std::pair<NodeId, NodeId>> cut;

 private:
  struct Frame {
    Instant at = 0;
    NodeId from, to;
    std::string bytes;
  };
  const Duration delay_;
  std::deque<Frame> frames_;
};

}  // namespace

TEST_CASE("idle links in a large cluster send few heartbeats, and keep their lease support", "[resting]") {
  const Duration delay = GENERATE(0 * kMillisecond, 150 * kMillisecond);
  LinkMesh mesh(delay);
  const SupportEpoch epoch = mesh.seen(1, 2).granted;
  REQUIRE(epoch.value != 0);
  mesh.node(1).sent = 0;
  mesh.run(12 * kSecond);
  // A distant peer is asked in every round until its first answer is there.
  const uint64_t heartbeats_a_turn = 1 + 2 * delay / (75 * kMillisecond);
  CHECK(mesh.node(1).sent <= 2 * 11 * heartbeats_a_turn * (LinkMesh::kNodes - 1));
  CHECK(mesh.seen(1, 2).granted == epoch);
  CHECK(mesh.hearers_of(2) == LinkMesh::kNodes - 1);
}

TEST_CASE("in a large cluster all nodes detect a silent node sooner than their idle links would", "[resting]") {
  LinkMesh mesh;
  mesh.run(GENERATE(0, 400, 800) * kMillisecond);
  mesh.node(7).runs = false;
  mesh.run(800 * kMillisecond);
  CHECK(mesh.hearers_of(7) == 0);
  CHECK(mesh.seen(1, 7).granted.value == 0);
  mesh.run(10 * kSecond);
  mesh.node(7).runs = true;
  mesh.run(500 * kMillisecond);
  CHECK(mesh.hearers_of(7) == LinkMesh::kNodes - 1);
}

TEST_CASE("a broken link between two nodes does not cost them the support of other nodes", "[resting]") {
  LinkMesh mesh;
  const SupportEpoch epoch = mesh.seen(3, 2).granted;
  mesh.cut = {{NodeId{1}, NodeId{2}}, {NodeId{2}, NodeId{1}}};
  mesh.run(1600 * kMillisecond);
  CHECK_FALSE(mesh.seen(1, 2).reachable);
  mesh.run(5 * kSecond);
  CHECK(mesh.seen(3, 2).granted == epoch);
  mesh.cut.clear();
  mesh.run(1400 * kMillisecond);
  CHECK(mesh.seen(1, 2).granted.value != 0);
}

TEST_CASE("an idle link that is woken holds its lease without a break, and then becomes idle again", "[resting]") {
  LinkMesh mesh;
  const auto lapses_within = [&](Duration time) {
    bool lapsed = false;
    for (const Instant end = mesh.now + time; mesh.now < end; mesh.run(5 * kMillisecond))
      lapsed = lapsed || mesh.seen(1, 2).held_until <= mesh.now;
    return lapsed;
  };
  mesh.node(1).links.wake(mesh.now, NodeId{2});
  mesh.run(100 * kMillisecond);
  CHECK_FALSE(lapses_within(2800 * kMillisecond));
  CHECK(lapses_within(kSecond));
}

TEST_CASE("idle links report slow flushes and a stalled node at once", "[resting]") {
  LinkMesh mesh;
  mesh.node(2).write_delay_ps = 500;
  mesh.node(3).healthy = false;
  mesh.run(100 * kMillisecond);
  for (uint64_t id = 3; id <= LinkMesh::kNodes; ++id) CHECK(mesh.node(id).peers.at(NodeId{2}).write_delay_ps == 500);
  mesh.run(2100 * kMillisecond);
  CHECK(mesh.hearers_of(3) == 0);
}
