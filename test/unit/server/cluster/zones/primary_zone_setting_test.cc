#include <catch2/catch.hpp>

#include "server/cluster/planner/cluster_planner.h"
#include "server/cluster/planner/keyspace_grants.h"
#include "server/cluster/planner/leader_zones.h"
#include "server/cluster/state/primary_zone.h"
#include "server/cluster/zones/standby_marks.h"
#include "sharding/range_orders.h"

using namespace cairn;
using namespace cairn::server;

namespace {

using ZoneNames = std::vector<std::string>;

struct ClusterInZones {
  Directory directory;
  config::NodeSettings settings;
  PlannerFacts facts;

  explicit ClusterInZones(const ZoneNames& zones = {"east", "east", "west", "west"}, uint32_t level = kBuildLevel) {
    REQUIRE(directory.apply(cluster_row_key(), ClusterRecord{.uuid = std::string(16, 'c'), .level = level}.encode()));
    for (uint64_t id = 1; id <= zones.size(); ++id) {
      const NodeRecord node{{id}, std::string(16, 'n'), {}, Membership::kUp, zones[id - 1]};
      REQUIRE(directory.apply(node_row_key(node.id), node.encode()));
      facts.nodes[node.id] = {.reachable = true, .zone = node.zone};
    }
    std::string row;
    sharding::encode(row, sharding::make_slot_range(RangeId{1}, "default", {}, 0, 16383, {{NodeId{1}, ReplicaId{1}}}));
    REQUIRE(directory.apply(range_row_key({1}), row));
    facts.self = {1};
    facts.directory = &directory;
    facts.settings = &settings;
  }

  // Returns the refusal, or nothing.
  std::string store(const std::string& value, std::string_view key = kPrimaryZoneKey) {
    const Result<std::string> row = changed_settings_row(directory, {{std::string(key), value}});
    if (!row) return row.error().message;
    REQUIRE(directory.apply("t", *row));
    return {};
  }
  void name_zones(uint32_t keyspace, const ZoneNames& zones) {
    const KeyspaceRecord record{.strategy = {}, .name = keyspace == 0 ? "" : "k", .leader_zones = zones};
    REQUIRE(directory.apply(keyspace_row_key({keyspace}), record.encode()));
  }
  ZoneNames zones_of(uint32_t keyspace) const { return TwoZones(directory).leader_zones({keyspace}); }
};

}  // namespace

TEST_CASE("a keyspace follows the primary zone unless it names a zone that some node has", "[zones]") {
  ClusterInZones c(GENERATE(ZoneNames{"east", "west"}, ZoneNames{"east", "west", "north"}));
  c.name_zones(1, {});
  c.name_zones(2, {"gone", "east"});
  c.name_zones(3, {"gone"});
  CHECK(c.zones_of(1).empty());
  REQUIRE(c.store("west, east").empty());
  for (const uint32_t keyspace : {0, 1, 3}) CHECK(c.zones_of(keyspace) == ZoneNames{"west", "east"});
  CHECK(c.zones_of(2) == ZoneNames{"gone", "east"});
  const KeyspaceRecord leaderless{.strategy = {}, .replication = {.protocol = consensus::Protocol::kQuorum}};
  CHECK(TwoZones(c.directory).leader_zones_of(leaderless).empty());
}

TEST_CASE("keyspaces follow the zones of default only among two zones, and after the upgrade", "[zones]") {
  const auto [zones, level, follows] =
      GENERATE(table<ZoneNames, uint32_t, bool>({{ZoneNames{"east", "west"}, kPrimaryZoneLevel, true},
                                                 {ZoneNames{"east", "west"}, kPrimaryZoneLevel - 1, false},
                                                 {ZoneNames{"east", "west", "north"}, kPrimaryZoneLevel, false}}));
  ClusterInZones c(zones, level);
  c.name_zones(0, {"east"});
  c.name_zones(1, {});
  CHECK(c.zones_of(0) == ZoneNames{"east"});
  CHECK(c.zones_of(1) == (follows ? ZoneNames{"east"} : ZoneNames()));
  CHECK(TwoZones(c.directory).zones_to_copy_from({}) == (follows ? ZoneNames() : ZoneNames{"east"}));
}

TEST_CASE("a new keyspace has its majorities in the primary zone from the start, and names no zones", "[zones]") {
  ClusterInZones c;
  if (GENERATE(true, false)) {
    REQUIRE(c.store("west").empty());
  } else {
    c.name_zones(0, {"west", "east"});
  }
  const KeyspaceRecord wanted{.strategy = {}, .name = "orders", .ranges = 16};
  const Result<DirectoryChange> change =
      GENERATE(true, false)
          ? plan_keyspace_request({.kind = Request::Kind::kCreateKeyspace, .text = wanted.encode()}, c.facts)
          : plan_keyspace_for_database(3, c.facts);
  REQUIRE(change);
  REQUIRE(change->ranges.size() == 16);
  for (const auto& [id, row] : change->ranges)
    CHECK(TwoZones(c.directory).count_in(sharding::nodes_of(row.value().members), "west") == 2);
  CHECK(change->keyspaces.begin()->second.value().leader_zones.empty());
}

TEST_CASE("the primary zone must have a node when it is set, but not when another setting is", "[zones]") {
  ClusterInZones c({"east", "west", "a,b"});
  CHECK_THAT(c.store("eats,west"), Catch::Contains("no node is in the zone \"eats\""));
  CHECK_THAT(c.store("east,"), Catch::Contains("1 to 255 bytes"));
  CHECK_THAT(c.store("east,east"), Catch::Contains("twice"));
  CHECK(c.store("a,b").empty());
  CHECK(c.zones_of(0) == ZoneNames{"a,b"});
  CHECK(c.store("west").empty());
  REQUIRE(c.directory.apply(node_row_key({2}),
                            NodeRecord{{2}, std::string(16, 'n'), {}, Membership::kLeaving, "west"}.encode()));
  CHECK(c.store("false", "cluster.balance").empty());
  CHECK_THAT(c.store("east,west"), Catch::Contains("no node is in the zone \"west\""));
}

TEST_CASE("the setting replaces the zones of default, and their copies in other keyspaces", "[zones]") {
  ClusterInZones c;
  c.name_zones(0, {"east", "west"});
  c.name_zones(1, {"east", "west"});
  c.name_zones(2, {"east"});
  CHECK(plan_clearing_of_replaced_zones(c.facts).empty());
  REQUIRE(c.store("west").empty());
  CHECK(c.zones_of(0) == ZoneNames{"west"});
  for (const auto& [id, record] : plan_clearing_of_replaced_zones(c.facts).keyspaces)
    REQUIRE(c.directory.apply(keyspace_row_key(id), record.value().encode()));
  CHECK(c.zones_of(1) == ZoneNames{"west"});
  CHECK(c.zones_of(2) == ZoneNames{"east"});
  CHECK(plan_clearing_of_replaced_zones(c.facts).empty());
}

TEST_CASE("a switchover by the setting makes no write wait for the standby marks", "[zones]") {
  ClusterInZones c;
  c.name_zones(1, {});
  REQUIRE(c.store("east").empty());
  CHECK(unconfirmed_keyspaces(c.directory).size() == 2);
  const auto marks = next_standby_marks(c.directory, {1}, [](const std::string&) { return LogIndex{1}; });
  REQUIRE(c.directory.apply(std::string(1, kStandbyMarksRow), marks.value()));
  REQUIRE(c.store("west").empty());
  CHECK(standby_zones_by_keyspace(c.directory).at({1}) == "east");
  CHECK(unconfirmed_keyspaces(c.directory).empty());
}

TEST_CASE("a recovery promotes the standby only if the whole primary zone is lost", "[zones]") {
  ClusterInZones c;
  std::set<NodeId> lost{{1}, {2}};
  c.facts.given_up = &lost;
  CHECK_FALSE(zone_to_promote(c.facts));
  REQUIRE(c.store("east").empty());
  CHECK(zone_to_promote(c.facts) == "west");
  lost = {{1}, {3}, {4}};
  CHECK_FALSE(zone_to_promote(c.facts));
}
