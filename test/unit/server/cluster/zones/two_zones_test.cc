#include "server/cluster/zones/two_zones.h"

#include <catch2/catch.hpp>

#include "server/cluster/planner/leader_zones.h"
#include "server/cluster/planner/planner_facts.h"
#include "server/cluster/planner/quorum_loss_planner.h"
#include "server/cluster/state/directory.h"
#include "server/cluster/wire/health_report.h"
#include "server/cluster/zones/slow_link.h"
#include "server/cluster/zones/standby_lag.h"
#include "server/cluster/zones/standby_marks.h"
#include "server/cluster/zones/system_voters.h"
#include "server/commands/import.h"
#include "sharding/range_orders.h"

using namespace cairn;
using namespace cairn::server;

namespace {

Directory directory_with_zones(const std::vector<std::string>& zones, uint32_t level = kBuildLevel) {
  Directory directory;
  REQUIRE(directory.apply(cluster_row_key(), ClusterRecord{.uuid = std::string(16, 'c'), .level = level}.encode()));
  REQUIRE(directory.apply(keyspace_row_key(), KeyspaceRecord{.strategy = {}, .leader_zones = {"east"}}.encode()));
  for (uint64_t id = 1; id <= zones.size(); ++id) {
    const NodeRecord node{{id}, std::string(16, 'n'), {}, Membership::kUp, zones[id - 1]};
    REQUIRE(directory.apply(node_row_key(node.id), node.encode()));
  }
  return directory;
}

// Each letter is a node in the zone e or w, and a capital one votes. The first leads. Returns them after all changes.
std::string settled_system_voters(std::string nodes, size_t lagging = SIZE_MAX, size_t leaving = SIZE_MAX) {
  for (int step = 0; step < 10; ++step) {
    std::vector<SystemMember> members;
    for (size_t i = 0; i < nodes.size(); ++i)
      members.push_back(
          {{i + 1}, std::tolower(nodes[i]) == 'e' ? "e" : "w", nodes[i] < 'a', i == 0, i != leaving, i != lagging});
    const auto change = next_voter_change_for_zones(members, {"e", "w"});
    if (!change) return "no rule";
    if (change->promoted == change->demoted) return nodes;
    if (change->promoted.value != 0) nodes[change->promoted.value - 1] -= 'a' - 'A';
    if (change->demoted.value != 0) nodes[change->demoted.value - 1] += 'a' - 'A';
  }
  return "no end";
}

}  // namespace

TEST_CASE("only a cluster of two zones has a primary", "[zones]") {
  const auto standby = [](const Directory& directory) { return TwoZones(directory).quotas().standby; };
  CHECK(standby(directory_with_zones({"east", "west"})) == "west");
  CHECK(standby(directory_with_zones({"east", "west", "north"})).empty());
  CHECK(standby(directory_with_zones({"north", "west"})).empty());
  const Directory joining = directory_with_zones({"east", "west", ""});
  CHECK(standby(joining) == "west");
  CHECK_FALSE(TwoZones(joining, true).quotas().applies());
}

TEST_CASE("the primary zone gets enough replicas to commit and elect alone, unless replication is synchronous",
          "[zones]") {
  const auto [replicas, accept, in_primary, is_synchronous] =
      GENERATE(table<uint32_t, uint32_t, uint32_t, bool>({{1, 0, 0, false},
                                                          {2, 0, 1, true},
                                                          {3, 0, 2, false},
                                                          {4, 0, 2, true},
                                                          {5, 0, 3, false},
                                                          {4, 2, 3, false},
                                                          {5, 2, 4, false},
                                                          {5, 4, 3, true}}));
  const Directory directory = directory_with_zones({"east", "west"});
  const sharding::ZoneQuotas quotas = TwoZones(directory).quotas({"east"}, replicas, accept);
  CHECK(quotas.in_primary == in_primary);
  CHECK(quotas.is_synchronous == is_synchronous);
}

TEST_CASE("data waits in the primary until the standby has the metadata of its keyspace", "[zones]") {
  Directory directory = directory_with_zones({"east", "east", "west", "west"});
  const auto advance = [&](uint64_t next_index, uint64_t held) {
    const auto row = next_standby_marks(directory, {next_index}, [&](const std::string&) { return LogIndex{held}; });
    return row && directory.apply(std::string(1, kStandbyMarksRow), *row);
  };
  const auto waits = [&] { return must_withhold_data(directory, {}, {1}, {3}); };
  CHECK(waits());
  CHECK_FALSE(must_withhold_data(directory, {}, {1}, {2}));
  CHECK_FALSE(must_withhold_data(directory, {}, {4}, {3}));
  CHECK(advance(10, 9));
  CHECK_FALSE(advance(11, 9));
  CHECK(waits());
  CHECK(advance(11, 10));
  CHECK_FALSE(waits());

  SECTION("a switchover does not wait") {
    REQUIRE(directory.apply(keyspace_row_key(), KeyspaceRecord{.strategy = {}, .leader_zones = {"west"}}.encode()));
    CHECK(unconfirmed_keyspaces(directory).empty());
  }
  SECTION("a setting, an import, a feed and a prefix of another keyspace do") {
    KeyspaceRecord limited = directory.keyspace();
    limited.limit.max_bytes = 1 << 20;
    const KeyspaceRecord other{.strategy = {}, .name = "other", .number = 20, .ranges = 1, .rules = {{"p:"}}};
    const std::vector<std::pair<std::string, std::string>> changes{{keyspace_row_key(), limited.encode()},
                                                                   {"i", encode_imports({{KeyspaceId{}, "import"}})},
                                                                   {feed_row_key({}), "feed"},
                                                                   {keyspace_row_key({1}), other.encode()}};
    for (const auto& [key, value] : changes) {
      REQUIRE(directory.apply(key, value));
      CHECK(waits());
      CHECK(advance(20, 19));
      CHECK(waits());
      CHECK(advance(21, 20));
      CHECK_FALSE(waits());
    }
    REQUIRE(directory.apply(keyspace_row_key({1}), std::nullopt));
    CHECK(waits());
  }
}

TEST_CASE("a keyspace without a primary zone waits for the standby of the system range", "[zones]") {
  Directory directory = directory_with_zones({"east", "east", "west", "west"});
  const KeyspaceRecord other{.strategy = {}, .name = "other", .number = 20, .ranges = 1};
  REQUIRE(directory.apply(keyspace_row_key({1}), other.encode()));
  CHECK(must_withhold_data(directory, {1}, {1}, {3}));
  CHECK(standby_zones_by_keyspace(directory).at({1}) == "west");
}

TEST_CASE("no mark is written while older nodes may run", "[zones]") {
  const Directory directory = directory_with_zones({"east", "west"}, kStandbyMetadataLevel - 1);
  CHECK(unconfirmed_keyspaces(directory).empty());
  CHECK_FALSE(next_standby_marks(directory, {1}, [](const std::string&) { return LogIndex(); }));
}

TEST_CASE("a learner confirms metadata only for a zone without a usable voter", "[zones]") {
  Directory directory = directory_with_zones({"east", "east", "west", "west"});
  consensus::Status system;
  system.last_index = {9};
  system.peers = {{.member = {{3}, {3}}, .voter = true, .match = {9}, .next = {}},
                  {.member = {{4}, {4}}, .voter = false, .match = {9}, .next = {}}};
  PlannerFacts facts;
  facts.self = {1};
  facts.directory = &directory;
  facts.group0 = &system;
  for (uint64_t node = 2; node <= 4; ++node) facts.nodes[{node}].reachable = true;
  REQUIRE(directory.apply(std::string(1, kStandbyMarksRow), plan_standby_marks(facts).value()));
  system.last_index = system.peers.back().match = {10};
  CHECK_FALSE(plan_standby_marks(facts));
  facts.nodes[{3}].reachable = false;
  CHECK(plan_standby_marks(facts));
  CHECK(nodes_closer_to_waiting_standby(facts).empty());

  facts.nodes[{4}].reachable = false;
  CHECK_FALSE(plan_standby_marks(facts));
  CHECK_FALSE(reachable_standby_awaits_metadata(facts, {}));
  facts.nodes[{2}].hears = {{1}, {4}};
  CHECK(reachable_standby_awaits_metadata(facts, {}));
  CHECK(nodes_closer_to_waiting_standby(facts) == std::set<NodeId>{{2}});
}

TEST_CASE("the system range has its majority in the primary, and a voter in the standby", "[zones]") {
  CHECK(settled_system_voters("WWEE") == "WwEE");
  CHECK(settled_system_voters("WWWEEe") == "WwWEEE");
  CHECK(settled_system_voters("EEEEEw") == "EeEEEW");
  CHECK(settled_system_voters("EEWWW") == "EEwwW");
  CHECK(settled_system_voters("EEWW", 3) == "EEWw");
  CHECK(settled_system_voters("EEWw", 3, 2) == "EEWw");
  CHECK(settled_system_voters("EEWw", SIZE_MAX, 2) == "EEwW");
  CHECK(settled_system_voters("EWW") == "no rule");
}

TEST_CASE("a leader never understates the lag of its standby", "[zones]") {
  RangeStandbyLag lag(0, {10});
  CHECK_FALSE(lag.sample(0, {10}, {9}));
  CHECK(lag.sample(0, {10}, {10}) == Duration{0});
  for (uint64_t s = 1; s <= 1000; ++s) REQUIRE(lag.sample(s * kSecond, {10 + s}, {10}) == s * kSecond);
  const Duration half = lag.sample(1000 * kSecond, {1010}, {510}).value_or(0);
  CHECK((half >= 500 * kSecond && half < 550 * kSecond));
  CHECK_FALSE(lag.sample(1000 * kSecond, {1010}, {20}));  // The better of two replicas has left.
}

TEST_CASE("the lag of a range without a report grows, also through a split and a merge", "[zones]") {
  using Lag = ClusterStandbyLag::Lag;
  ClusterStandbyLag lag;
  CHECK_FALSE(lag.update(10, {{{}, "a", "z", {}}}).is_known);
  CHECK(lag.update(20, {{{}, "a", "z", Lag{3, 19}}}).age == 3);
  CHECK(lag.update(30, {{{}, "a", "m", Lag{0, 30}}, {{}, "m", "z", {}}}).age == 14);
  CHECK(lag.update(40, {{{}, "a", "z", {}}}).age == 24);
}

TEST_CASE("the standby is complete only up to the oldest report, and not at all if a lag is unknown", "[zones]") {
  using Lag = ClusterStandbyLag::Lag;
  ClusterStandbyLag lag;
  CHECK(lag.update(20, {{{}, "a", "m", Lag{3, 19}}, {{}, "m", "z", {}}}).complete_before == 0);
  CHECK(lag.update(30, {{{}, "a", "m", Lag{3, 29}}, {{}, "m", "z", Lag{0, 24}}}).complete_before == 24);
  CHECK(lag.update(40, {{{}, "a", "m", {}}, {{}, "m", "z", Lag{0, 40}}}).complete_before == 26);
}

TEST_CASE("a health report carries the lag of the standby", "[zones]") {
  HealthReport report;
  report.standby = {{{0}, {3}, {9}}, 70'000};
  CHECK(HealthReport::decode(report.encode()) == report);
}

TEST_CASE("a recovery waits while the vote of a moving range passes between two survivors", "[zones]") {
  using State = SurvivingReplica::State;
  Directory directory = directory_with_zones({"west", "east", "east", "west"});
  const sharding::Members members{{NodeId{1}, ReplicaId{1}}, {NodeId{2}, ReplicaId{2}}, {NodeId{3}, ReplicaId{3}}};
  const std::vector<NodeId> wanted{NodeId{2}, NodeId{3}, NodeId{4}};
  const sharding::RangeDescriptor moving =
      sharding::order_move(sharding::make_slot_range(RangeId{1}, "default", {}, 0, 16383, members), wanted);
  std::string row;
  sharding::encode(row, moving);
  REQUIRE(directory.apply(range_row_key(moving.id), row));
  const std::set<NodeId> lost{NodeId{2}, NodeId{3}};
  const config::NodeSettings settings;
  PlannerFacts facts;
  facts.directory = &directory;
  facts.settings = &settings;
  facts.given_up = &lost;

  QuorumLossPlanner planner;
  planner.told(NodeId{4}, {{State::kLearns, moving}});
  planner.told(NodeId{1}, {{State::kLearns, moving}});  // A moment later, this node has handed its vote over.
  CHECK(planner.plan_recovery_step(facts).events.empty());

  planner.told(NodeId{4}, {{State::kLeads, sharding::after_move(moving)}});
  const DirectoryChange change = planner.plan_recovery_step(facts);
  CHECK(sharding::nodes_of(change.ranges.at(moving.id).value().order.members) == std::vector{NodeId{4}});
}

TEST_CASE("a recovery fills the slots between current ranges from the newest outdated replica", "[zones]") {
  using State = SurvivingReplica::State;
  Directory directory = directory_with_zones({"west", "west", "east", "east", "east"});
  const auto range = [](uint64_t id, uint32_t first_slot, uint32_t last_slot, uint64_t generation) {
    sharding::RangeDescriptor made =
        sharding::make_slot_range(RangeId{id}, "default", {}, first_slot, last_slot, {{NodeId{2}, ReplicaId{1}}});
    made.generation = generation;
    return made;
  };
  // Range 9 has come from a split of range 1, and a merge with a part of range 2.
  for (const auto& row : {range(1, 0, 99, 2), range(9, 100, 299, 3), range(4, 300, 16383, 2)}) {
    std::string bytes;
    sharding::encode(bytes, row);
    REQUIRE(directory.apply(range_row_key(row.id), bytes));
  }
  const std::set<NodeId> lost{NodeId{3}, NodeId{4}, NodeId{5}};
  const config::NodeSettings settings;
  PlannerFacts facts;
  facts.directory = &directory;
  facts.settings = &settings;
  facts.given_up = &lost;

  QuorumLossPlanner planner;
  const auto tell = [&](NodeId node, const std::vector<SurvivingReplica>& replicas) {
    planner.told(node, decode_survivors(encode_survivors(replicas)).value());
  };
  tell(NodeId{1}, {{State::kLeads, range(1, 0, 199, 1), {7}}, {State::kRetained, range(2, 200, 999, 1), {5}}});
  tell(NodeId{2}, {{State::kLeads, range(9, 100, 299, 3), {20}},
                   {State::kRetained, range(1, 0, 199, 1), {6}},
                   {State::kLearns, range(3, 500, 599, 2), {9}}});
  std::map<uint32_t, std::string> pieces;
  for (const auto& [id, row] : planner.plan_recovery_step(facts).ranges) {
    if (!row) continue;
    const std::string source = row->made_from.empty() ? "empty" : "node " + std::to_string(row->preferred.value);
    pieces[row->first_slot] = sharding::bounds_text(*row) + ": " + source;
  }
  CHECK(pieces == std::map<uint32_t, std::string>{{0, "slots 0-99: node 1"},
                                                  {300, "slots 300-499: node 1"},
                                                  {500, "slots 500-599: node 2"},
                                                  {600, "slots 600-999: node 1"},
                                                  {1000, "slots 1000-16383: empty"}});
}

TEST_CASE("a slow link to the standby puts no node of a larger primary on probation", "[zones]") {
  const Directory directory = directory_with_zones({"east", "east", "east", "west", "west"});
  std::map<NodeId, LinkView> views;
  for (const auto& [id, record] : directory.nodes()) {
    for (const auto& [other, unused] : directory.nodes()) {
      if (other != id) views[id].reaches.push_back(other);
    }
  }
  views[NodeId{1}].slow = {NodeId{4}};  // Only a loaded link looks slow.
  const bool is_one_node_slow = GENERATE(false, true);
  if (is_one_node_slow) views[NodeId{2}].slow = views[NodeId{3}].slow = views[NodeId{5}].slow = {NodeId{4}};
  NetworkDiagnosis diagnosis;
  for (Instant now = kSecond; now < 10 * kSecond; now += 100 * kMillisecond)
    diagnosis.update_faults_and_probations(now, without_slowness_between_zones(views, directory), 5 * kSecond);
  for (const auto& [id, view] : views) CHECK(diagnosis.on_probation(id) == (is_one_node_slow && id == NodeId{4}));
}
