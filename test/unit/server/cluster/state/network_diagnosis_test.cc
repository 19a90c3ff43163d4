// Who is blamed for bad links, when, and for how long.
#include "server/cluster/state/network_diagnosis.h"

#include <catch2/catch.hpp>

using namespace cairn;
using namespace cairn::server;

namespace {

struct DiagnosedCluster {
  explicit DiagnosedCluster(uint64_t nodes) : count(nodes) { heal(); }

  void heal() {
    for (uint64_t id = 1; id <= count; ++id) {
      LinkView& view = views[{id}] = {};
      for (uint64_t other = 1; other <= count; ++other) {
        if (other != id) view.reaches.push_back({other});
      }
    }
  }
  void slow_node(uint64_t ill) {
    for (auto& [id, view] : views) {
      if (id.value != ill) view.slow.push_back({ill});
    }
  }
  void run(Duration time) {
    for (const Instant end = now + time; now < end; now += 50 * kMillisecond) {
      diagnosis.update_faults_and_probations(now, views, first_probation);
      diagnosis.track_initial_link_reports(now, {1}, views.size() == count);
    }
  }
  void lose_for_a_moment(uint64_t absent) {
    views.erase({absent});
    for (auto& [id, view] : views) std::erase(view.reaches, NodeId{absent});
    run(kSecond);
    heal();
    run(50 * kMillisecond);
  }
  bool blames_nobody() const { return diagnosis.faulty_nodes().empty() && diagnosis.faulty_links().empty(); }
  Duration rest_of_probation(NodeId node) {
    const Instant began = now;
    while (diagnosis.on_probation(node)) run(50 * kMillisecond);
    return now - began;
  }

  uint64_t count;
  Duration first_probation = 5 * kSecond;
  Instant now = kSecond;
  std::map<NodeId, LinkView> views;
  NetworkDiagnosis diagnosis;
};

using FaultyNodes = std::map<NodeId, Ailment>;

}  // namespace

TEST_CASE("a node that most others find slow is blamed, and none of its links") {
  DiagnosedCluster cluster(GENERATE(3, 4, 5));
  cluster.slow_node(3);
  cluster.run(400 * kMillisecond);
  CHECK(cluster.blames_nobody());
  cluster.run(200 * kMillisecond);
  CHECK(cluster.diagnosis.faulty_nodes() == FaultyNodes{{{3}, Ailment::kSlow}});
  CHECK(cluster.diagnosis.faulty_links().empty());
  CHECK(cluster.diagnosis.on_probation({3}));
  CHECK_FALSE(cluster.diagnosis.on_probation({1}));
}

TEST_CASE("nobody is blamed if all links are slow, or if a node is dead") {
  DiagnosedCluster slow(3), dead(3);
  for (auto& [id, view] : slow.views) view.slow = view.reaches;
  dead.views.erase({3});
  for (auto& [id, view] : dead.views) std::erase(view.reaches, NodeId{3});
  for (DiagnosedCluster* cluster : {&slow, &dead}) {
    cluster->run(10 * kSecond);
    CHECK(cluster->blames_nobody());
  }
}

TEST_CASE("a node that can send but not receive is diagnosed as cut off") {
  DiagnosedCluster cluster(3);
  cluster.views[{3}].reaches.clear();
  cluster.run(2 * kSecond);
  CHECK(cluster.diagnosis.faulty_nodes() == FaultyNodes{{{3}, Ailment::kBroken}});
  cluster.heal();
  cluster.run(100 * kMillisecond);
  CHECK(cluster.blames_nobody());
}

TEST_CASE("both ends of a lasting broken link are put on probation, unless every node has such a link") {
  DiagnosedCluster cluster(4);
  std::erase(cluster.views[{1}].reaches, NodeId{2});
  cluster.run(2 * kSecond);
  CHECK(cluster.diagnosis.faulty_nodes().empty());
  CHECK(cluster.diagnosis.of({2}, {1}) == Ailment::kBroken);
  CHECK_FALSE(cluster.diagnosis.on_probation({1}));
  cluster.run(3 * kSecond);
  for (uint64_t id = 1; id <= 4; ++id) CHECK(cluster.diagnosis.on_probation({id}) == (id <= 2));
  std::erase(cluster.views[{3}].reaches, NodeId{4});
  cluster.run(15 * kSecond);
  for (uint64_t id = 1; id <= 4; ++id) CHECK_FALSE(cluster.diagnosis.on_probation({id}));
}

TEST_CASE("a node whose links turn slow one after the other is blamed, also when one of them does so again") {
  DiagnosedCluster cluster(3);
  const auto only_slow_link_to = [&](uint64_t other) {
    cluster.heal();
    cluster.views[{other}].slow = {{3}};
    cluster.run(kSecond);
  };
  only_slow_link_to(1);
  CHECK(cluster.diagnosis.of({1}, {3}) == Ailment::kSlow);
  only_slow_link_to(2);
  CHECK(cluster.diagnosis.faulty_nodes() == FaultyNodes{{{3}, Ailment::kSlow}});
  cluster.heal();
  cluster.run(5 * kSecond);
  CHECK(cluster.blames_nobody());
  only_slow_link_to(1);
  CHECK(cluster.diagnosis.faulty_nodes() == FaultyNodes{{{3}, Ailment::kSlow}});
  CHECK(cluster.diagnosis.faulty_links().empty());
}

TEST_CASE("the healthy end of a slow link leaves probation once the other end is found to be slow") {
  DiagnosedCluster cluster(3);
  cluster.views[{2}].slow = {{3}};
  cluster.run(5 * kSecond);
  CHECK(cluster.diagnosis.on_probation({2}));
  cluster.views[{1}].slow = {{3}};
  cluster.run(kSecond);
  CHECK_FALSE(cluster.diagnosis.on_probation({2}));
  CHECK(cluster.diagnosis.on_probation({3}));
}

TEST_CASE("a node is blamed if its next link turns slow after the leaders have left the first one") {
  DiagnosedCluster cluster(GENERATE(5, 7));
  cluster.views[{1}].slow = {{2}};
  cluster.run(5 * kSecond);
  cluster.heal();
  cluster.run(2 * kSecond);
  cluster.views[{3}].slow = {{2}};
  cluster.run(kSecond);
  CHECK(cluster.diagnosis.faulty_nodes() == FaultyNodes{{{2}, Ailment::kSlow}});
  CHECK_FALSE(cluster.diagnosis.on_probation({1}));
  cluster.run(5 * kSecond);
  CHECK_FALSE(cluster.diagnosis.on_probation({3}));
}

TEST_CASE("a leader is not blamed for the links to two slow followers, even if one turns slow later") {
  DiagnosedCluster cluster(5);
  cluster.views[{1}].slow = {{2}};
  cluster.run(2 * kSecond);
  cluster.views[{1}].slow = {{2}, {3}};
  cluster.run(10 * kSecond);
  CHECK(cluster.diagnosis.faulty_nodes().empty());
}

TEST_CASE("a slow link stays marked during the probation of its ends, even if it recovers at once") {
  DiagnosedCluster cluster(5);
  cluster.first_probation = 30 * kSecond;
  cluster.views[{2}].slow = {{5}};
  cluster.run(GENERATE(600, 2500, 3900, 6000) * kMillisecond);
  cluster.heal();
  for (int second = 0; second < 29; ++second) {
    cluster.run(kSecond);
    REQUIRE(cluster.diagnosis.of({2}, {5}) == Ailment::kSlow);
  }
  for (uint64_t id = 1; id <= 5; ++id) CHECK(cluster.diagnosis.on_probation({id}) == (id == 2 || id == 5));
  cluster.run(8 * kSecond);
  CHECK(cluster.blames_nobody());
  CHECK_FALSE(cluster.diagnosis.on_probation({2}));
}

TEST_CASE("status stops warning of a link that looks healthy, while commands still avoid it") {
  DiagnosedCluster cluster(3);
  cluster.first_probation = 60 * kSecond;
  cluster.views[{1}].slow = {{2}};
  cluster.run(GENERATE(1, 20) * kSecond);
  CHECK(cluster.diagnosis.faulty_links_to_report(cluster.now).size() == 1);
  cluster.heal();
  cluster.run(10 * kSecond);
  CHECK(cluster.diagnosis.faulty_links_to_report(cluster.now).empty());
  CHECK(cluster.diagnosis.of({1}, {2}) == Ailment::kSlow);
  cluster.views[{1}].slow = {{2}};
  cluster.run(100 * kMillisecond);
  CHECK(cluster.diagnosis.faulty_links_to_report(cluster.now).size() == 1);
}

TEST_CASE("a link that was slow just before one end died puts nobody on probation") {
  DiagnosedCluster cluster(3);
  cluster.views[{2}].slow = {{3}};
  cluster.run(kSecond);
  cluster.heal();
  cluster.views.erase({3});
  for (auto& [id, view] : cluster.views) std::erase(view.reaches, NodeId{3});
  cluster.run(7 * kSecond);
  CHECK(cluster.blames_nobody());
  CHECK_FALSE(cluster.diagnosis.on_probation({2}));
}

TEST_CASE("a slow node that hears no peer stays marked as slow until reports arrive again") {
  DiagnosedCluster cluster(3);
  cluster.slow_node(3);
  cluster.run(kSecond);
  cluster.views.erase({1});
  cluster.views.erase({2});
  cluster.views[{3}] = {};
  if (GENERATE(false, true)) cluster.views[{3}].slow = {{1}};
  cluster.run(60 * kSecond);
  CHECK(cluster.diagnosis.of({3}) == Ailment::kSlow);
  cluster.heal();
  cluster.run(4 * kSecond);
  CHECK(cluster.blames_nobody());
}

TEST_CASE("each relapse doubles a probation up to a limit, a healthy minute resets it, and a restart ends it") {
  DiagnosedCluster cluster(3);
  const auto fall_ill_and_recover = [&] {
    cluster.slow_node(3);
    cluster.run(kSecond);
    cluster.heal();
    cluster.run(3 * kSecond);
  };
  for (const Duration expected : {5, 10, 20, 40, 80, 160, 320, 640, 640}) {
    fall_ill_and_recover();
    CHECK(cluster.rest_of_probation({3}) / kSecond == expected);
  }
  cluster.run(61 * kSecond);
  fall_ill_and_recover();
  CHECK(cluster.rest_of_probation({3}) / kSecond == 5);
  fall_ill_and_recover();
  cluster.views[{3}].life = {2};
  CHECK(cluster.rest_of_probation({3}) < kSecond);
}

TEST_CASE("a node that keeps restarting is on probation until one of its processes has run long enough") {
  DiagnosedCluster cluster(3);
  cluster.run(kSecond);
  for (uint64_t restarts = 1; restarts <= 5; ++restarts) {
    cluster.views[{3}].life = {restarts};
    cluster.run(2 * kSecond);
    CHECK(cluster.diagnosis.on_probation({3}) == (restarts >= 3));
  }
  CHECK(cluster.rest_of_probation({3}) / kSecond == 3);
  cluster.views[{3}].life = {6};
  cluster.run(kSecond);
  CHECK_FALSE(cluster.diagnosis.on_probation({3}));
}

TEST_CASE("restarts that no peer has noticed still count towards a crash loop") {
  DiagnosedCluster cluster(3);
  cluster.views[{3}].life = {1};
  cluster.run(10 * kSecond);
  const Incarnation next{GENERATE(2U, 5U)};
  CHECK(cluster.diagnosis.is_possibly_crash_looping({3}, next));
  cluster.views[{3}].life = next;
  cluster.run(kSecond);
  CHECK(cluster.diagnosis.is_possibly_crash_looping({3}, next) == (next.value == 5));
}

TEST_CASE("a restarted node's diagnosis is ready when all members have reported their links, or after a timeout") {
  DiagnosedCluster cluster(3);
  cluster.views.erase({3});
  cluster.run(400 * kMillisecond);
  CHECK_FALSE(cluster.diagnosis.briefed());
  SECTION("the last member tells") {
    cluster.heal();
    cluster.run(50 * kMillisecond);
    cluster.views.erase({3});
    cluster.run(50 * kMillisecond);
  }
  SECTION("it stays silent") { cluster.run(150 * kMillisecond); }
  CHECK(cluster.diagnosis.briefed());
}

TEST_CASE("a restarted node suspects the nodes and links that others report as faulty, until it confirms them") {
  DiagnosedCluster cluster(5);
  cluster.slow_node(5);
  std::erase(cluster.views[{2}].reaches, NodeId{3});
  cluster.run(50 * kMillisecond);
  CHECK(cluster.blames_nobody());
  CHECK_FALSE(cluster.diagnosis.doubts({4}));
  CHECK_FALSE(cluster.diagnosis.doubts({2}, {4}));
  while (cluster.diagnosis.of({2}, {3}) == Ailment::kNone) {
    REQUIRE(cluster.diagnosis.doubts({5}));
    REQUIRE(cluster.diagnosis.doubts({3}, {2}));
    cluster.run(50 * kMillisecond);
  }
  CHECK(cluster.diagnosis.of({5}) == Ailment::kSlow);
}

TEST_CASE("a restarted node does not suspect itself, and a long-running node suspects no brief fault") {
  DiagnosedCluster young(3), old(3);
  for (const uint64_t id : {2, 3}) std::erase(young.views[{id}].reaches, NodeId{1});
  young.run(50 * kMillisecond);
  CHECK_FALSE(young.diagnosis.doubts({1}));
  old.run(3 * kSecond);
  old.slow_node(3);
  old.run(50 * kMillisecond);
  CHECK_FALSE(old.diagnosis.doubts({3}));
}

TEST_CASE("a restarted node blames a slow link on the only end that was already on probation") {
  DiagnosedCluster cluster(5);
  cluster.views[{3}].on_probation = true;
  CHECK_FALSE(cluster.diagnosis.has_judged({2}));
  cluster.run(100 * kMillisecond);
  CHECK(cluster.diagnosis.has_judged({2}));
  CHECK_FALSE(cluster.diagnosis.has_judged({3}));
  cluster.run(3 * kSecond);
  CHECK(cluster.diagnosis.has_judged({3}));
  SECTION("the other end is well") {
    cluster.views[{3}].slow = {{2}};
    cluster.run(kSecond);
    CHECK(cluster.diagnosis.faulty_nodes() == FaultyNodes{{{3}, Ailment::kSlow}});
    CHECK(cluster.diagnosis.faulty_links().empty());
  }
  SECTION("the other end had restarted, and comes on probation again") {
    cluster.views[{3}].slow = {{2}};
    cluster.run(4 * kSecond);
    cluster.views[{2}].on_probation = true;
    cluster.run(4 * kSecond);
    CHECK(cluster.diagnosis.faulty_nodes().empty());
    CHECK(cluster.diagnosis.of({2}, {3}) == Ailment::kSlow);
  }
  SECTION("the other end is the new life itself") {
    cluster.views[{3}].slow = {{1}};
    cluster.run(kSecond);
    CHECK(cluster.diagnosis.faulty_nodes().empty());
    CHECK(cluster.diagnosis.of({1}, {3}) == Ailment::kSlow);
  }
}

TEST_CASE("a node that keeps disappearing gets ever longer probations, until it has stayed for a minute") {
  DiagnosedCluster cluster(GENERATE(3, 5));
  cluster.run(kSecond);
  for (const Duration expected : {0, 5, 10, 20}) {
    cluster.lose_for_a_moment(3);
    CHECK((cluster.rest_of_probation({3}) + kSecond / 2) / kSecond == expected);
  }
  for (int i = 0; i < 10; ++i) cluster.lose_for_a_moment(3);
  CHECK(cluster.rest_of_probation({3}) / kSecond == 39);
  cluster.run(61 * kSecond);
  cluster.lose_for_a_moment(3);
  CHECK_FALSE(cluster.diagnosis.on_probation({3}));
}

TEST_CASE("absences put nobody on probation if all nodes have them, or if this node is the absent one") {
  DiagnosedCluster alike(3), absent(3);
  for (uint64_t turn = 0; turn < 10; ++turn) {
    alike.run(kSecond);
    alike.lose_for_a_moment(2 + turn % 2);
    absent.views = {{NodeId{1}, LinkView()}};
    absent.run(kSecond);
    absent.heal();
    absent.run(kSecond);
    for (uint64_t id = 1; id <= 3; ++id) {
      REQUIRE_FALSE(alike.diagnosis.on_probation({id}));
      REQUIRE_FALSE(absent.diagnosis.on_probation({id}));
    }
  }
}
