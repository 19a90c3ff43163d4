#include "server/cluster/planner/cluster_health.h"

#include <catch2/catch.hpp>

#include <algorithm>

using namespace cairn;
using namespace cairn::server;

namespace {

constexpr ReplicaCondition kWhole = ReplicaCondition::kWhole;

// Node 1 looks at 6 ranges and the system's own, on nodes 1 to `count`, which lead them in turn.
struct ReportedCluster {
  std::map<NodeId, HealthReport> reports;
  HealthView view;

  explicit ReportedCluster(uint64_t count = 3) {
    view.now = 100 * kSecond;
    view.self = {1};
    view.copies = 3;
    for (uint64_t id = 1; id <= count; ++id) {
      HealthView::Node& node = view.nodes.emplace_back();
      node.id = {id};
      node.address = "n" + std::to_string(id) + ":6379";
      node.peer_address = "n" + std::to_string(id) + ":7379";
      node.reachable = true;
      node.reported_at = view.now;
      reports[node.id];
    }
    for (uint64_t range = 0; range < 7; ++range) {
      HealthView::Range& r = view.ranges.emplace_back();
      r.id = {range};
      for (const auto& node : view.nodes) r.members.push_back(node.id);
      r.leader = {range % count + 1};
    }
    for (auto& [id, report] : reports) report.led.push_back({copies(), led_by(id)});
  }
  std::vector<HealthReport::Replica> copies() const {
    std::vector<HealthReport::Replica> list;
    for (const auto& node : view.nodes) list.push_back({node.id, kWhole});
    return list;
  }
  std::vector<RangeId> led_by(NodeId id) const {
    std::vector<RangeId> list;
    for (const auto& range : view.ranges) {
      if (range.leader == id) list.push_back(range.id);
    }
    return list;
  }
  void set_copies(const std::vector<HealthReport::Replica>& list) {
    for (auto& [id, report] : reports) report.led.front().copies = list;
  }
  // Its last word was some time ago.
  void lose(uint64_t id, Duration ago) {
    HealthView::Node& node = view.nodes[id - 1];
    node.reachable = false;
    node.changed_at = view.now - ago;
    node.reported_at = view.now - ago;
    for (auto& range : view.ranges) {
      if (range.leader == node.id) range.leader = {};
    }
    for (auto& [other, report] : reports) {
      for (HealthReport::Replica& copy : report.led.front().copies) {
        if (copy.node == node.id && other != node.id) copy.state = ReplicaCondition::kUnreachable;
      }
    }
  }
  HealthSummary look() {
    for (auto& node : view.nodes) {
      const auto report = reports.find(node.id);
      node.report = report == reports.end() ? nullptr : &report->second;
    }
    return summarize_cluster_health(view);
  }
};

const HealthMessage* find(const HealthSummary& summary, const std::string& name) {
  const auto found = std::ranges::find(summary.messages, name, &HealthMessage::name);
  return found == summary.messages.end() ? nullptr : &*found;
}

}  // namespace

TEST_CASE("three healthy nodes survive the loss of one and a single node does not, and neither case is a message") {
  const HealthSummary three = ReportedCluster().look();
  CHECK(three.messages.empty());
  CHECK(three.survives_a_loss());
  CHECK(three.ranges == 7);
  const HealthSummary one = ReportedCluster(1).look();
  CHECK(one.messages.empty());
  CHECK_FALSE(one.survives_a_loss());
  CHECK(one.decisive == std::map<NodeId, size_t>{{{1}, 7}});
}

TEST_CASE("whether a lost node puts writes at risk depends on the keyspace's protocol and durability") {
  using consensus::Protocol;
  const auto with = [](uint64_t nodes, uint64_t lost, const Replication& chosen) {
    ReportedCluster c(nodes);
    for (auto& range : c.view.ranges) range.replication = chosen;
    for (uint64_t id = nodes; id > nodes - lost; --id) c.lose(id, 500 * kMillisecond);
    return c.look();
  };
  const Replication all{.gate = AckGate{Durability::kAll}};
  CHECK(with(3, 0, all).at_risk == 7);
  CHECK(with(3, 1, all).refusing == 7);
  const Replication sites{.protocol = Protocol::kSites};
  CHECK(with(3, 1, sites).survives_a_loss());
  CHECK_FALSE(with(3, 2, sites).failing());
  const Replication three_writes{.protocol = Protocol::kQuorum, .read_quorum = 1, .write_quorum = 3};
  CHECK(with(3, 1, three_writes).refusing == 7);
  const Replication two_of_five{.protocol = Protocol::kMultiPaxos, .write_quorum = 2};
  CHECK(with(5, 0, two_of_five).survives_a_loss());
  CHECK(with(5, 1, two_of_five).at_risk == 7);  // an election needs four
  CHECK(with(5, 1, {}).survives_a_loss());
}

TEST_CASE("ranges with one copy are short of copies, however many nodes there are") {
  ReportedCluster c;
  c.set_copies({{{1}, kWhole}});
  const HealthSummary summary = c.look();
  CHECK_FALSE(summary.survives_a_loss());
  CHECK_FALSE(summary.failing());
  CHECK(summary.short_of_copies == 7);
  CHECK(summary.decisive == std::map<NodeId, size_t>{{{1}, 7}});
  REQUIRE(find(summary, "copies_missing"));
  CHECK(find(summary, "copies_missing")->text == "7 of 7 ranges have fewer replicas than the 3 configured");
  REQUIRE(find(summary, "next_failure"));
  CHECK(find(summary, "next_failure")->text == "if node 1 (n1:6379) fails too, 7 ranges take no writes");
}

TEST_CASE("the system range is complete with fewer voters than `default` has replicas") {
  const auto [nodes, voters, is_complete] =
      GENERATE(table<uint32_t, size_t, bool>({{4, 3, true}, {5, 3, true}, {7, 5, true}, {4, 2, false}}));
  ReportedCluster c(nodes);
  c.view.copies = nodes;
  std::vector<HealthReport::Replica> system = c.copies();
  system.resize(voters);
  std::vector<HealthReport::Group>& led = c.reports.at({1}).led;
  std::erase(led.front().ranges, RangeId{0});
  led.push_back({system, {RangeId{0}}});
  const HealthSummary summary = c.look();
  CHECK(summary.messages.empty() == is_complete);
  CHECK(summary.short_of_copies == (is_complete ? 0 : 1));
}

TEST_CASE("replicas are judged by the configured factor, unless the cluster is small by choice") {
  const auto judge = [](uint64_t nodes, uint32_t chosen_copies, bool has_lost_nodes) -> std::string {
    ReportedCluster c(nodes);
    c.view.has_lost_nodes = has_lost_nodes;
    for (HealthView::Range& range : c.view.ranges) {
      range.copies = chosen_copies;
      range.has_default_copies = chosen_copies == 0;
    }
    const HealthSummary summary = c.look();
    CHECK(summary.short_of_copies == (find(summary, "copies_missing") ? 6 : 0));
    return find(summary, "copies_missing") ? "warning" : summary.notes.empty() ? "ok" : "note";
  };
  CHECK(judge(1, 0, false) == "ok");
  CHECK(judge(1, 3, false) == "ok");
  CHECK(judge(1, 0, true) == "warning");
  CHECK(judge(1, 1, true) == "ok");
  CHECK(judge(2, 0, false) == "note");
  CHECK(judge(2, 3, false) == "warning");
  CHECK(judge(3, 5, false) == "warning");
  CHECK(judge(3, 0, true) == "ok");
}

TEST_CASE("the status names a node that is down, and says that the cluster survives no further loss") {
  ReportedCluster c;
  c.lose(2, 500 * kMillisecond);
  HealthSummary summary = c.look();
  CHECK(summary.leaderless == 0);  // an election may be under way
  CHECK_FALSE(summary.survives_a_loss());
  REQUIRE(find(summary, "node_unreachable"));
  CHECK(find(summary, "node_unreachable")->text == "node 2 (n2:6379) does not answer");
  CHECK_FALSE(summary.failing());
  c.lose(2, 4 * kSecond);
  summary = c.look();
  CHECK(summary.leaderless == 2);
  CHECK(summary.failing());
  CHECK(summary.messages.front().name == "no_leader");
  CHECK(summary.messages.front().text == "2 of 7 ranges have no leader: commands on their keys fail");
  CHECK(summary.messages.front().hint.find("node 2 (n2:6379)") != std::string::npos);
}

TEST_CASE("with two of three nodes down the cluster is failing at once") {
  ReportedCluster c;
  c.lose(2, 900 * kMillisecond);
  c.lose(3, 900 * kMillisecond);
  const HealthSummary summary = c.look();
  CHECK(summary.leaderless == 7);
  CHECK(summary.failing());
  CHECK_FALSE(summary.survives_a_loss());
  REQUIRE(find(summary, "node_unreachable"));
  CHECK(find(summary, "node_unreachable")->text == "node 2 (n2:6379) and node 3 (n3:6379) do not answer");
}

TEST_CASE("the hint for an unreachable node advises a decommission or a recovery, whichever can work") {
  ReportedCluster c;
  const auto hint = [&](const std::string& name) {
    const HealthSummary summary = c.look();
    REQUIRE(find(summary, name));
    return find(summary, name)->hint;
  };
  c.lose(2, 10 * kSecond);
  CHECK_THAT(hint("node_unreachable"), Catch::Contains("this node calls n2:7379") &&
                                           Catch::Contains("add a node, and then run `cairnd node decommission 2`"));
  CHECK_THAT(hint("no_leader"), !Catch::Contains("recover"));
  c.lose(3, 10 * kSecond);
  CHECK_THAT(hint("no_leader"), Catch::Contains("`cairnd recover --lost 2,3`"));
  CHECK_THAT(hint("node_unreachable"), !Catch::Contains("decommission"));
  c.view.nodes[1].given_up = c.view.nodes[2].given_up = true;
  CHECK_THAT(hint("no_leader") + hint("node_unreachable"), !Catch::Contains("Start"));
}

TEST_CASE("a range that its survivors have recovered counts as led, also on a node that missed the recovery") {
  ReportedCluster c(4);
  for (const uint64_t id : {2, 3}) c.lose(id, 2 * kSecond);
  CHECK(c.look().leaderless == 7);  // its leaders have yet to step down
  SECTION("here they are given up") { c.view.nodes[1].given_up = c.view.nodes[2].given_up = true; }
  SECTION("the leaders stay") {
    for (const uint64_t id : {2, 3}) c.lose(id, 10 * kSecond);
  }
  for (const uint64_t id : {2, 3}) c.reports.erase({id});
  CHECK(c.look().leaderless == 7 - c.led_by({1}).size() - c.led_by({4}).size());
  CHECK(c.look().refusing == 0);
}

TEST_CASE("corrupt, lagging and full replicas do not count as healthy replicas") {
  ReportedCluster c;
  SECTION("damaged") {
    c.reports[{3}].unhealthy.push_back({ReplicaCondition::kDamaged, {{4}}});
    const HealthSummary summary = c.look();
    CHECK(summary.short_of_copies == 1);
    CHECK(summary.decisive == std::map<NodeId, size_t>{{{1}, 1}, {{2}, 1}});
    CHECK(find(summary, "replica_damaged"));
    CHECK_FALSE(summary.failing());
  }
  SECTION("lagging") {
    c.reports[{1}].led.front().copies[1].state = ReplicaCondition::kLagging;
    c.reports[{1}].lags.push_back({{2}, 4000, 35'000});
    const HealthSummary summary = c.look();
    CHECK(summary.short_of_copies == c.led_by({1}).size());
    REQUIRE(find(summary, "replica_lags"));
    CHECK(find(summary, "replica_lags")->text ==
          "replicas on node 2 (n2:6379) have lagged for 35 s, by up to 4000 entries");
  }
  SECTION("on a full disk") {
    c.reports[{2}].has_room = false;
    const HealthSummary summary = c.look();
    CHECK(summary.short_of_copies == 7);
    CHECK(find(summary, "disk_full"));
    CHECK_FALSE(summary.failing());
  }
  CHECK_FALSE(c.look().survives_a_loss());
}

TEST_CASE("one full disk and another node down: writes are refused, and the message says what to do") {
  ReportedCluster c;
  c.reports[{2}].has_room = false;
  c.lose(3, 10 * kSecond);
  for (auto& range : c.view.ranges) range.leader = {1};
  c.reports[{1}].led.front().ranges = c.led_by({1});
  c.reports[{2}].led.clear();
  const HealthSummary summary = c.look();
  CHECK(summary.refusing == 7);
  REQUIRE(find(summary, "writes_refused"));
  CHECK(summary.failing());
  CHECK(find(summary, "writes_refused")->hint ==
        "Start node 3 (n3:6379) again, or check the network. Free up space on the disk of node 2 (n2:6379).");
}

TEST_CASE("nodes of a build that sends no reports are judged by what is known here") {
  ReportedCluster c;
  c.reports.erase({2});
  c.reports.erase({3});
  CHECK(c.look().messages.empty());
  CHECK(c.look().survives_a_loss());
  c.lose(3, 10 * kSecond);
  const HealthSummary summary = c.look();
  CHECK(summary.leaderless == 2);
  CHECK_FALSE(summary.survives_a_loss());
}

TEST_CASE("a replica counts as healthy if its leader reaches it, although this node does not") {
  ReportedCluster c;
  HealthView::Node& third = c.view.nodes[2];
  third.reachable = false;
  third.changed_at = c.view.now - 10 * kSecond;
  third.reported_at = c.view.now - 10 * kSecond;
  c.reports[{2}].led.front().ranges = {{0}, {1}, {2}, {3}, {4}, {5}, {6}};
  c.reports[{1}].led.clear();
  HealthSummary summary = c.look();
  CHECK(summary.short_of_copies == 0);
  CHECK(find(summary, "node_unreachable"));
  third.changed_at = c.view.now;  // the leader may not have noticed yet
  CHECK(c.look().short_of_copies == 7);
}

TEST_CASE("a cut link is no outage while another node hears both ends") {
  ReportedCluster c;
  c.lose(3, 10 * kSecond);
  c.reports[{2}].led.front().copies = c.copies();
  const HealthSummary summary = c.look();
  CHECK(summary.leaderless == 0);
  CHECK_FALSE(summary.failing());
  CHECK_THAT(find(summary, "node_unreachable")->hint, Catch::StartsWith("It runs: node 2 (n2:6379) hears it"));
  c.set_copies({{{1}, kWhole}, {{2}, kWhole}, {{3}, ReplicaCondition::kUnreachable}});
  CHECK(c.look().leaderless == 2);
}

TEST_CASE("replicas of a node that has just returned count only after their leaders have reported on them") {
  ReportedCluster c;
  HealthView::Node& third = c.view.nodes[2];
  third.changed_at = c.view.now;
  for (auto& node : c.view.nodes) node.reported_at = c.view.now - kSecond;
  const HealthSummary back = c.look();
  CHECK_FALSE(back.survives_a_loss());
  CHECK(back.at_risk == 5);  // the other two lead five of the seven ranges
  CHECK_FALSE(back.failing());
  for (auto& node : c.view.nodes) node.reported_at = c.view.now;
  CHECK(c.look().survives_a_loss());
}

TEST_CASE("the one clock that is wrong is named, by every node") {
  ReportedCluster c;
  c.view.nodes[1].clock_ms = 30'000;
  c.view.nodes[2].clock_ms = -20;
  REQUIRE(find(c.look(), "clock_differs"));
  CHECK(find(c.look(), "clock_differs")->text == "the clock of node 2 (n2:6379) is 30.0 s ahead of the others");
  c.view.nodes[1].clock_ms = -30'010;  // it is that of node 1
  c.view.nodes[2].clock_ms = -30'000;
  CHECK(find(c.look(), "clock_differs")->text == "the clock of node 1 (n1:6379) is 30.0 s ahead of the others");
  c.view.nodes[1].clock_ms = 700;
  c.view.nodes[2].clock_ms = -700;
  CHECK_FALSE(find(c.look(), "clock_differs"));
}

TEST_CASE("a node that is refused by all others blames itself, and advises no recovery") {
  ReportedCluster cluster;
  for (const uint64_t id : {2, 3}) {
    cluster.lose(id, 10 * kSecond);
    cluster.view.nodes[id - 1].contact = PeerReport::Contact::kRejected;
  }
  const HealthSummary summary = cluster.look();
  REQUIRE(find(summary, "node_rejects") != nullptr);
  CHECK(find(summary, "node_rejects")->hint.contains("peer.secret"));
  for (const HealthMessage& message : summary.messages) {
    CHECK_FALSE(message.hint.contains("recover"));
    CHECK((message.nodes.empty() || message.nodes == std::vector<NodeId>{{1}}));
  }
}

TEST_CASE("a slow leader is blamed for its followers' lag, and the followers are not") {
  ReportedCluster cluster;
  cluster.reports[{3}].lags = {{{2}, 100, 5000}};
  CHECK(find(cluster.look(), "replica_lags") != nullptr);
  cluster.view.nodes[2].ailment = Ailment::kSlow;
  const HealthSummary summary = cluster.look();
  REQUIRE(summary.messages.size() == 1);
  CHECK(summary.messages[0].name == "node_slow");
  CHECK(summary.messages[0].nodes == std::vector<NodeId>{{3}});
}

TEST_CASE("a slow node reports the others as unreachable only after ten seconds") {
  ReportedCluster cluster;
  cluster.view.nodes[0].ailment = Ailment::kSlow;
  const Duration silence = GENERATE(5 * kSecond, 15 * kSecond);
  for (const size_t peer : {1, 2}) {
    cluster.view.nodes[peer].reachable = false;
    cluster.view.nodes[peer].changed_at = cluster.view.now - silence;
  }
  CHECK((find(cluster.look(), "node_unreachable") != nullptr) == (silence > 10 * kSecond));
}

TEST_CASE("a blocked connection is blamed on the end that has several, or else on both") {
  ReportedCluster cluster(5);
  const auto blamed = [&] {
    const HealthSummary summary = cluster.look();
    REQUIRE(find(summary, "connection_blocked") != nullptr);
    return find(summary, "connection_blocked")->nodes;
  };
  cluster.view.nodes[2].bypasses = {{2}};
  CHECK(blamed() == std::vector<NodeId>{{2}, {3}});
  cluster.view.nodes[3].bypasses = {{2}};
  CHECK(blamed() == std::vector<NodeId>{{2}});
}

TEST_CASE("a node with the findings of only some others blames nobody for a blocked connection") {
  ReportedCluster cluster(5);
  cluster.view.nodes[2].bypasses = {{2}};
  for (const uint64_t id : {4, 5}) cluster.lose(id, kSecond);
  REQUIRE(find(cluster.look(), "connection_blocked") != nullptr);
  SECTION("it is slow") {
    cluster.view.nodes[0].ailment = Ailment::kSlow;
    cluster.view.nodes[3].reachable = true;
  }
  SECTION("it has just started") { cluster.view.briefed = false; }
  SECTION("it reaches no majority") {
    cluster.view.nodes[0].bypasses = {{2}};
    cluster.lose(3, kSecond);
  }
  CHECK(find(cluster.look(), "connection_blocked") == nullptr);
}

TEST_CASE("failing commands and stalled commits are reported even without a known cause") {
  ReportedCluster cluster;
  cluster.view.nodes[1].outcomes = {.commands_fail = true, .commits_stall = true, .forwards_wait = true};
  const HealthSummary summary = cluster.look();
  for (const char* name : {"commands_fail", "range_stuck", "forwards_wait"}) {
    REQUIRE(find(summary, name) != nullptr);
    CHECK(find(summary, name)->text.contains("node 2"));
    CHECK(find(summary, name)->nodes.empty());
  }
}

TEST_CASE("a node is reported as critical if a broken link keeps the others from forming a quorum") {
  ReportedCluster three, five(5);
  three.view.faulty_links[{{2}, {3}}] = Ailment::kSlow;
  CHECK(three.look().survives_a_loss());
  three.view.faulty_links[{{2}, {3}}] = five.view.faulty_links[{{2}, {3}}] = Ailment::kBroken;
  const HealthSummary summary = three.look();
  CHECK_FALSE(summary.survives_a_loss());
  CHECK(summary.decisive == std::map<NodeId, size_t>{{{1}, 7}});
  CHECK(find(summary, "next_failure") != nullptr);
  CHECK(five.look().survives_a_loss());
  five.view.nodes[3].ailment = five.view.nodes[4].ailment = Ailment::kBroken;
  CHECK_FALSE(five.look().survives_a_loss());
}
