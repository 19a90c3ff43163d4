#include "server/cluster/planner/cluster_planner.h"

#include <catch2/catch.hpp>

#include "sharding/range_orders.h"

using namespace cairn;
using namespace cairn::server;

namespace {

// A cluster as the leader of group 0, node 1, sees it. What the planner writes is applied at once.
struct PlannedCluster {
  Directory directory;
  consensus::Status group0;
  config::NodeSettings settings;
  FactsByRange reports;
  PlannerFacts facts;
  Planner planner;

  PlannedCluster() {
    facts.self = NodeId{1};
    facts.now = kSecond;
    facts.directory = &directory;
    facts.group0 = &group0;
    facts.settings = &settings;
    facts.ranges = &reports;
    group0.leader = facts.self;
    group0.configuration.voters = {{NodeId{1}, ReplicaId{1}}};
  }
  void found(uint32_t nodes, uint32_t ranges) {
    ClusterRecord cluster;
    cluster.uuid = std::string(16, 'c');
    cluster.initial_nodes = nodes;
    cluster.ranges = ranges;
    cluster.level = kOldestLevel;
    facts.bootstrap_check = {cluster, record(1)};
  }
  static NodeRecord record(uint64_t id) { return {NodeId{id}, std::string(16, static_cast<char>('0' + id)), {}}; }
  void join(uint64_t id, const std::string& zone = {}, const std::string& machine = {}) {
    NodeRecord node = record(id);
    node.zone = zone;
    node.machine = machine;
    REQUIRE(directory.apply(node_row_key(NodeId{id}), node.encode()));
    facts.nodes[NodeId{id}] = {.reachable = true, .hears = {NodeId{1}}, .zone = zone, .machine = machine};
  }
  PlannedStep next() {
    PlannedStep step = planner.plan_next_step(facts);
    if (const auto* rows = std::get_if<SystemRows>(&step)) {
      for (const auto& [key, value] : rows->rows) REQUIRE(directory.apply(key, value));
      group0.last_index = group0.last_index.next();
    }
    if (const auto* change = std::get_if<consensus::ChangeConfig>(&step)) {
      group0.configuration.voters = change->voters;
      group0.configuration.learners = change->learners;
      group0.peers.clear();
      for (const auto& member : change->voters) group0.peers.emplace_back(member, true);
      for (const auto& member : change->learners) group0.peers.emplace_back(member, false);
    }
    return step;
  }
  bool idle() { return std::holds_alternative<std::monostate>(next()); }
  void catch_up() {
    group0.commit = LogIndex{1000};
    for (auto& peer : group0.peers) peer.match = LogIndex{990};
  }
  // Three nodes and their ranges.
  void complete() {
    found(3, 6);
    (void)next();
    join(2);
    join(3);
    for (int step = 0; step < 5; ++step) {
      catch_up();
      (void)next();
    }
    REQUIRE(directory.ranges().size() == 6);
    REQUIRE(idle());
  }
  // Three nodes that have reported the new build, at the old level.
  void upgrade_nodes(Duration delay) {
    complete();
    settings.upgrade_delay = delay;
    group0.last_index = group0.commit;
    for (uint64_t id = 1; id <= 3; ++id) facts.nodes[NodeId{id}].level = kBuildLevel;
  }
  void order(const UpgradeOrder& wanted) { REQUIRE(directory.apply("g", wanted.encode())); }
  // The planner takes some steps, and all nodes but `silent` acknowledge them.
  uint32_t level_after(Duration time, NodeId silent = {}) {
    for (const Duration pause : {time, Duration{0}, Duration{0}}) {
      (void)next();
      facts.now += pause;
      for (auto& peer : group0.peers) peer.match = peer.member.node == silent ? peer.match : group0.last_index;
    }
    return directory.level();
  }
  std::string upgrade_state() const {
    const UpgradeStatus status = planner.upgrade().status(facts);
    return std::string(status.state_name()) + ": " + status.text();
  }
  size_t owned(uint64_t id) const {
    size_t count = 0;
    for (const auto& [range, descriptor] : directory.ranges()) count += directory.owner(range) == NodeId{id} ? 1 : 0;
    return count;
  }
};

}  // namespace

TEST_CASE("the planner creates a cluster only on a node that was told to bootstrap") {
  PlannedCluster c;
  CHECK(c.idle());
  c.found(1, 4);
  CHECK(std::get<SystemRows>(c.next()).rows.size() == 2);
  CHECK(c.directory.cluster()->ranges == 4);
  CHECK(c.directory.nodes().size() == 1);
}

TEST_CASE("a new node joins the system range as a learner, and becomes a voter once it is caught up and reachable") {
  PlannedCluster c;
  c.found(3, 6);
  (void)c.next();
  c.join(2);
  CHECK(std::get<consensus::ChangeConfig>(c.next()).learners.size() == 1);
  c.group0.commit = LogIndex{1000};
  CHECK(c.idle());  // it has nothing yet
  c.catch_up();
  c.facts.nodes[NodeId{2}].reachable = false;
  CHECK(c.idle());
  c.facts.nodes[NodeId{2}].reachable = true;
  c.group0.configuration.outgoing = c.group0.configuration.voters;
  CHECK(c.idle());  // one change at a time
  c.group0.configuration.outgoing.clear();
  const auto change = std::get<consensus::ChangeConfig>(c.next());
  CHECK(change.voters.size() == 2);
  CHECK(change.learners.empty());
}

TEST_CASE("the first ranges are created once, after all initial nodes have become voters") {
  PlannedCluster c;
  c.found(3, 6);
  (void)c.next();
  c.join(2);
  for (int step = 0; step < 3; ++step) {
    c.catch_up();
    (void)c.next();
  }
  CHECK(c.directory.ranges().empty());
  c.join(3);
  for (int step = 0; step < 3; ++step) {
    c.catch_up();
    (void)c.next();
  }
  REQUIRE(c.directory.ranges().size() == 6);
  CHECK(c.directory.range_map().covers({}));
  for (const auto& [id, range] : c.directory.ranges()) CHECK(range.members.size() == 3);
  for (const uint64_t node : {1, 2, 3}) CHECK(c.owned(node) == 2);
  CHECK(c.idle());
}

TEST_CASE("the voters of the system range spread over the zones") {
  PlannedCluster c;
  c.found(1, 1);
  (void)c.next();
  const auto zones_of_voters = [&] {
    for (int step = 0; step < 20; ++step) {
      c.catch_up();
      (void)c.next();
    }
    CHECK(c.idle());
    CHECK(c.group0.configuration.is_voter({1}));
    std::string zones;
    for (const auto& voter : c.group0.configuration.voters) zones += c.directory.nodes().at(voter.node).zone;
    std::ranges::sort(zones);
    return zones;
  };
  for (uint64_t id = 1; id <= 5; ++id) c.join(id, "a");
  CHECK(zones_of_voters() == "aaaaa");
  for (const uint64_t id : {6, 7, 8}) c.join(id, "b");
  c.join(9, "c");
  SECTION("a voter is silent") { c.facts.nodes[{2}].reachable = false; }
  SECTION("the new nodes have not told their zones") {
    for (const uint64_t id : {6, 7, 8, 9}) c.facts.nodes[{id}].zone.reset();
  }
  CHECK(zones_of_voters() == "aaaaa");
  for (const auto& [id, node] : std::map(c.directory.nodes())) c.join(id.value, node.zone);
  CHECK(zones_of_voters() == "aabbc");
}

TEST_CASE("the voters of the system range spread over the machines of each zone", "[machines]") {
  // The nodes with these zones and machines join in this order, and the first five vote at first.
  const auto [zones, machines, wanted] = GENERATE(table<std::string, std::string, std::string>({
      {"xxxxxxxxx", "aaabbbccc", "aabbc"},
      {"xxxyyy", "abcdde", "abcde"},
      {"xxxyyx", "abcdde", "abcdd"},
  }));
  PlannedCluster c;
  c.found(1, 1);
  (void)c.next();
  for (size_t i = 0; i < zones.size(); ++i) {
    c.join(i + 1, zones.substr(i, 1), machines.substr(i, 1));
    for (int step = 0; step < 5; ++step) {
      c.catch_up();
      (void)c.next();
    }
  }
  CHECK(c.idle());
  std::string voting;
  for (const auto& voter : c.group0.configuration.voters) voting += c.directory.nodes().at(voter.node).machine;
  std::ranges::sort(voting);
  CHECK(voting == wanted);
}

TEST_CASE("slots of a node that is away, leaves or has a full disk are advertised elsewhere until it is back") {
  PlannedCluster c;
  c.complete();
  PlannedNode& node = c.facts.nodes[NodeId{2}];
  SECTION("away") { node.reachable = false; }
  SECTION("leaves") { node.leaving = true; }
  SECTION("full") { node.has_room = false; }
  const PlannedNode before{.reachable = true, .hears = {NodeId{1}}};
  CHECK(c.idle());  // it may be a moment only
  c.facts.now += kSecond;
  CHECK(std::get<SystemRows>(c.next()).events.back() == "slot map version 2");
  CHECK(c.owned(2) == 0);
  node = before;
  CHECK(c.idle());
  c.facts.now += 2 * kSecond;
  CHECK(c.idle());
  c.facts.now += 2 * kSecond;
  CHECK(std::holds_alternative<SystemRows>(c.next()));
  CHECK(c.owned(2) == 2);
}

TEST_CASE("the level rises when all members have been able to read it for the delay") {
  PlannedCluster c;
  c.upgrade_nodes(10 * kSecond);
  c.facts.nodes[NodeId{3}].level = kOldestLevel;
  CHECK(c.level_after(60 * kSecond) == kOldestLevel);
  CHECK_THAT(c.upgrade_state(), Catch::StartsWith("mixed") && Catch::Contains("node 3 runs an older version"));
  c.facts.nodes[NodeId{3}].level = kBuildLevel;
  CHECK(c.level_after(7 * kSecond) == kOldestLevel);
  CHECK_THAT(c.upgrade_state(), Catch::StartsWith("waiting") && Catch::EndsWith("in 3 s"));
  CHECK(c.level_after(3 * kSecond) == kBuildLevel);
  CHECK_THAT(c.upgrade_state(), Catch::StartsWith("finished"));
}

TEST_CASE("a hold keeps the level until an operator finishes the upgrade", "[upgrade]") {
  PlannedCluster c;
  c.upgrade_nodes(GENERATE(Duration{0}, 3600 * kSecond));
  c.facts.wall_ms = 5000;
  c.order({kOldestLevel, true});
  CHECK(c.level_after(7200 * kSecond) == kOldestLevel);
  CHECK_THAT(c.upgrade_state(), Catch::StartsWith("held"));
  c.order({kOldestLevel, true, 5000});  // Its time is over.
  CHECK(c.level_after(0) == kOldestLevel);
  c.order({kOldestLevel, true, 6000});
  c.facts.nodes[NodeId{2}].leaving = true;
  CHECK(c.level_after(0) == kOldestLevel);
  CHECK_THAT(c.upgrade_state(), Catch::Contains("node 2 is shutting down"));
  c.facts.nodes[NodeId{2}].leaving = false;
  CHECK(c.level_after(0) == kBuildLevel);
}

TEST_CASE("an unreadable order holds the level, and the hold of an earlier upgrade does not", "[upgrade]") {
  PlannedCluster c;
  c.upgrade_nodes(0);
  CHECK(UpgradeOrder{33, true, 5}.encode() == "\x01\x21\x01\x05");
  REQUIRE(c.directory.apply("g", "\x7f"));
  CHECK(c.level_after(kSecond) == kOldestLevel);
  c.order({kOldestLevel - 1, true});
  CHECK(c.level_after(kSecond) == kBuildLevel);
}

TEST_CASE("the level does not overtake a hold that the leader has taken but not applied", "[upgrade]") {
  PlannedCluster c;
  c.upgrade_nodes(0);
  CHECK(c.level_after(0, NodeId{3}) == kOldestLevel);
  c.facts.has_unapplied_writes = true;
  CHECK(c.level_after(0) == kOldestLevel);
  c.order({kOldestLevel, true});
  c.facts.has_unapplied_writes = false;
  CHECK(c.level_after(0) == kOldestLevel);
}

TEST_CASE("the level does not rise on the last report of a node that has stopped since", "[upgrade]") {
  PlannedCluster c;
  c.upgrade_nodes(0);
  CHECK(c.level_after(kSecond, NodeId{3}) == kOldestLevel);
  SECTION("it returns with the previous release") {
    c.facts.nodes[NodeId{3}].level = kOldestLevel;
    CHECK(c.level_after(kSecond) == kOldestLevel);
    c.facts.nodes[NodeId{3}].level = kBuildLevel;
  }
  SECTION("a later term begins") {
    for (auto& peer : c.group0.peers) peer.match = c.group0.last_index;
    c.group0.term = c.group0.term.next();
  }
  CHECK(c.level_after(kSecond, NodeId{2}) == kOldestLevel);  // What node 2 has acknowledged before is outdated too.
  CHECK(c.level_after(0) == kBuildLevel);
}

TEST_CASE("a level below the oldest one rises at once, although a member is dead", "[migration]") {
  PlannedCluster c;
  c.complete();
  ClusterRecord old = c.directory.cluster().value();
  old.level = GENERATE(2, 27, 32);
  REQUIRE(c.directory.apply(cluster_row_key(), old.encode()));
  c.facts.nodes[NodeId{3}].reachable = false;
  CHECK(c.directory.level() == kOldestLevel);
  (void)c.next();
  CHECK(c.directory.cluster().value().level == kBuildLevel);
}

TEST_CASE("in a large cluster the planner records finished moves in batches", "[resting]") {
  PlannedCluster c;
  c.found(3, 6);
  c.facts.bootstrap_check->first.level = kBuildLevel;
  (void)c.next();
  c.join(2);
  c.join(3);
  for (int step = 0; step < 6; ++step) {
    c.catch_up();
    (void)c.next();
  }
  REQUIRE(c.directory.ranges().size() == 6);
  c.facts.gather_moves_for = kSecond;
  for (const uint64_t id : {1, 2, 3, 4}) {
    std::string row;
    sharding::encode(row, sharding::order_move(*c.directory.find_range({id}), std::vector{NodeId{1}, NodeId{2}}));
    REQUIRE(c.directory.apply(range_row_key({id}), row));
  }
  const auto open_after_end_of = [&](uint64_t id) {
    c.planner.record_order_completion(
        {.range = {id}, .node = NodeId{1}, .serial = c.directory.find_range({id})->serial});
    (void)c.next();
    return c.directory.with_orders().size();
  };
  CHECK(open_after_end_of(1) == 4);
  c.facts.now += kSecond;
  CHECK(open_after_end_of(2) == 2);
  CHECK(open_after_end_of(3) == 2);
  CHECK(open_after_end_of(4) == 0);  // Nothing is left to wait for.
}
