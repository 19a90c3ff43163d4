#include "server/cluster/planner/advice.h"

#include <catch2/catch.hpp>

using namespace cairn;
using namespace cairn::server;

namespace {

// Nodes from 1 on in these zones, and range 1 on the first three.
AdviceFacts advised_zones(const std::vector<std::string>& zones) {
  AdviceFacts facts;
  for (const std::string& zone : zones) facts.nodes.push_back({{facts.nodes.size() + 1}, zone});
  facts.ranges = {{{1}, {{1}, {2}, {3}}}};
  return facts;
}

}  // namespace

TEST_CASE("a zone that holds a range's majority is a warning if another zone could take a replica, and else a note") {
  AdviceFacts facts = advised_zones({"a", "a", "b", "c"});
  REQUIRE(compute_tuning_advice(facts).warnings.size() == 1);
  CHECK(compute_tuning_advice(facts).warnings.front().text == "if zone a is lost, range 1 has no majority");
  SECTION("the only other zone leaves") { facts.nodes[3].stays = false; }
  SECTION("there is no third zone") { facts.nodes[3].zone = "b"; }
  SECTION("it is group 0") { facts.ranges.front().id = {0}; }
  CHECK(compute_tuning_advice(facts).warnings.empty());
  CHECK(compute_tuning_advice(facts).notes.size() == 1);
}

TEST_CASE("filters on disk are a note, and indexes beyond their share of the budget a warning") {
  AdviceFacts facts;
  facts.nodes.push_back({.id = {2}, .table_indexes = TableIndexFacts{400 << 20, 100 << 20, 128 << 20}});
  CHECK(compute_tuning_advice(facts).warnings.empty());
  REQUIRE(compute_tuning_advice(facts).notes.size() == 1);
  CHECK(compute_tuning_advice(facts).notes.front().name == "filters_on_disk");
  CHECK(compute_tuning_advice(facts).notes.front().hint.contains("memory.budget to 1001"));
  facts.nodes.front().table_indexes = TableIndexFacts{400 << 20, 200 << 20, 128 << 20};
  CHECK(compute_tuning_advice(facts).notes.empty());
  REQUIRE(compute_tuning_advice(facts).warnings.size() == 1);
  CHECK(compute_tuning_advice(facts).warnings.front().name == "memory_low");
  CHECK(compute_tuning_advice(facts).warnings.front().hint.contains("memory.budget to 501"));
}

TEST_CASE("a failed backup is a warning only if the schedule has asked for it") {
  AdviceFacts facts;
  BackupCatalog::Store& store = facts.backups.stores["main"];
  store = {
      .schedule = {.every_ms = 1000}, .scheduled_ms = 100, .good_ms = 5000, .tried_ms = 6000, .failure = "no room"};
  facts.wall_ms = 6500;
  REQUIRE(compute_tuning_advice(facts).warnings.size() == 1);
  CHECK(compute_tuning_advice(facts).warnings.front().text ==
        "the scheduled backup to the store main has failed: no room");
  SECTION("it was made by hand before the next one was due") { store.tried_ms = 5999; }
  SECTION("it was made before there was a schedule") { store.scheduled_ms = 6001; }
  SECTION("the schedule is off") { store.schedule.every_ms = 0; }
  SECTION("a later one has succeeded") { store.failure.clear(); }
  CHECK(compute_tuning_advice(facts).warnings.empty());
}

TEST_CASE("a restarted node whose handshake is refused is not advised to recover") {
  AdviceFacts facts;
  facts.silent_peers = {{{2}, "n2:7379"}, {{3}, "n3:7379"}};
  facts.rejecting_peers.insert(NodeId{2});
  const Advice advice = compute_tuning_advice(facts);
  REQUIRE(advice.warnings.size() == 1);
  CHECK(advice.warnings.front().name == "node_rejects");
  CHECK_THAT(advice.warnings.front().hint, Catch::Contains("peer.secret") && !Catch::Contains("recover"));
}

TEST_CASE("no advice about zones is given without zones, with one zone, or with spread replicas") {
  const std::vector<std::vector<std::string>> clusters{
      {"", "", ""}, {"a", "a", "a"}, {"a", "b", "c", "a"}, {"", "", "a"}};
  for (const auto& zones : clusters) {
    const Advice advice = compute_tuning_advice(advised_zones(zones));
    CHECK((advice.warnings.empty() && advice.notes.empty()));
  }
}

TEST_CASE("a machine with the majority of a range is named, also if it is the only one", "[machines]") {
  const auto advice_for = [](std::string_view machines) {
    AdviceFacts facts = advised_zones(std::vector<std::string>(machines.size()));
    for (size_t i = 0; i < machines.size(); ++i) facts.nodes[i].machine = machines.substr(i, 1);
    return compute_tuning_advice(facts);
  };
  const Advice needless = advice_for("aabc");
  REQUIRE(needless.warnings.size() == 1);
  CHECK(needless.warnings.front().name == "machine_majority");
  CHECK(needless.warnings.front().text == "if machine a is lost, range 1 has no majority");
  for (const Advice& forced : {advice_for("aabb"), advice_for("aaa")})
    CHECK((forced.warnings.empty() && forced.notes.size() == 1));
  const Advice spread = advice_for("abca");
  CHECK((spread.warnings.empty() && spread.notes.empty()));
}

TEST_CASE("blocked jobs and a half-finished recovery cause warnings") {
  AdviceFacts facts;
  facts.jobs = {{.id = "range-1-1"}};
  CHECK(compute_tuning_advice(facts).warnings.empty());
  facts.jobs.assign(100, {.id = "range-2-1", .state = Job::State::kBlocked, .blocked_by = {"node 4 does not answer"}});
  REQUIRE(compute_tuning_advice(facts).warnings.size() == 3);
  CHECK(compute_tuning_advice(facts).warnings.front().text == "job range-2-1 is blocked: node 4 does not answer");
  facts.jobs = {{.id = "recovery", .kind = Job::Kind::kRecovery}};
  facts.given_up = {{2}, {3}};
  REQUIRE(compute_tuning_advice(facts).warnings.size() == 1);
  CHECK_THAT(compute_tuning_advice(facts).warnings.front().hint, Catch::Contains("`cairnd recover --lost 2,3`"));
  CHECK_FALSE(cancellation_request_for(facts.jobs.front()));
}

TEST_CASE("a restarted node without a majority advises both --join and a recovery") {
  AdviceFacts facts;
  facts.own_address = "new1:7379";
  facts.silent_peers = {{{2}, "n2:7379"}, {{3}, "n3:7379"}};
  REQUIRE(compute_tuning_advice(facts).warnings.size() == 1);
  CHECK_THAT(compute_tuning_advice(facts).warnings.front().hint,
             Catch::Contains("--join new1:7379") && Catch::Contains("--lost 2,3"));
}

TEST_CASE("builds that differ are a note, and an address without an answer is a warning") {
  AdviceFacts facts;
  facts.nodes = {{{1}, "", true, "0.1.0", 8}, {{2}, "", true, "0.1.0", 7}, {{3}}};
  facts.unanswered = {"typo:7379"};
  const Advice advice = compute_tuning_advice(facts);
  REQUIRE((advice.notes.size() == 1 && advice.warnings.size() == 1));
  CHECK(advice.notes.front().text.ends_with("0.1.0 (level 7) on node 2; 0.1.0 (level 8) on node 1"));
  CHECK(advice.warnings.front().text.ends_with("typo:7379"));
}

TEST_CASE("a split that is withheld causes a note, and an imminent costly split a warning") {
  AdviceFacts facts;
  facts.split_bytes = 1U << 20;
  facts.keyspaces = {{"default", {.traffic = {.crosses = true}, .prefix = "bull:"}, 1, 1}};
  AdviceFacts::Keyspace& keyspace = facts.keyspaces.front();
  keyspace.largest_bytes = facts.split_bytes;
  CHECK(compute_tuning_advice(facts).notes.empty());
  keyspace.largest_bytes = 6 * facts.split_bytes - 1;
  CHECK(compute_tuning_advice(facts).notes.at(0).name == "split_withheld");
  CHECK(compute_tuning_advice(facts).warnings.empty());
  ++keyspace.largest_bytes;
  const HealthMessage warning = compute_tuning_advice(facts).warnings.at(0);
  CHECK(
      (warning.text.contains("bull:") && warning.text.contains("splits at 8.0 MiB") && !warning.text.contains("fail")));
  CHECK(warning.hint.contains("cairnd keyspace set default --rebalancing fixed"));
  keyspace.verdict.too_large = true;
  CHECK(compute_tuning_advice(facts).warnings.at(0).text.contains("will then fail"));

  keyspace.largest_bytes = 0;
  keyspace.hot_load = 30'000;
  CHECK(compute_tuning_advice(facts).notes.at(0).text.contains("no less busy node"));
  keyspace.verdict.traffic.split_is_costly = true;
  CHECK(compute_tuning_advice(facts).notes.at(0).text.contains("bull:"));
}
