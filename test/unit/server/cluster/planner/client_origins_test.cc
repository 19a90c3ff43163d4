// How a leader finds where its clients are, when a full loop yields, and how both are told and stored.
#include "server/cluster/zones/client_origins.h"

#include <catch2/catch.hpp>

#include "base/random.h"
#include "server/cluster/state/replication_rules.h"
#include "server/cluster/wire/range_facts.h"
#include "server/node/duties/loop_relief.h"
#include "server/replica/commit/origin_counts.h"

using namespace cairn;
using namespace cairn::server;

namespace {

// The nodes 1 and 2 are in the zone east, and node 3 is in the zone west.
struct WatchedOrigins : ClientOrigins {
  using ClientOrigins::ClientOrigins;
  uint64_t after(size_t periods, uint64_t one, uint64_t two, uint64_t three = 0, uint64_t by_map = 0) {
    for (; periods > 0; --periods)
      record_period_traffic({{{{1}, "east", one}, {{2}, "east", two}, {{3}, "west", three}}, by_map});
    return node().value;
  }
};

bool yields_after(LoopRelief& relief, int rounds, double busy_share, uint64_t load) {
  for (; rounds > 0; --rounds) relief.update_state_from_load_sample({busy_share, load, !relief.yields()});
  return relief.yields();
}

}  // namespace

TEST_CASE("a range's clients are located at a node that has sent most commands for four periods, or else in a zone",
          "[origins]") {
  WatchedOrigins origins;
  CHECK(origins.after(1, 100'000, 0) == 0);
  CHECK(origins.after(20, 0, 0) == 0);
  CHECK(origins.after(3, 800, 100, 100) == 0);
  CHECK(origins.after(1, 800, 100, 100) == 1);
  CHECK(origins.after(100, 500, 500) == 1);
  CHECK(origins.after(3, 0, 0, 1000) != 3);
  CHECK(origins.after(1, 0, 0, 1000) == 3);
  CHECK(origins.zone() == "west");
  CHECK(origins.after(20, 450, 450, 100) == 0);
  CHECK(origins.zone() == "east");
  CHECK(origins.after(20, 300, 0, 300) == 0);
}

TEST_CASE("under a light load clients are located more slowly, and an idle range remembers their node for long",
          "[origins]") {
  WatchedOrigins origins;
  CHECK(origins.after(100, 1, 0) == 0);
  CHECK(origins.after(4, 100, 0) == 1);
  CHECK(origins.after(119, 0, 0) == 1);
  CHECK(origins.after(1, 0, 0) == 0);
  CHECK(origins.after(7, 0, 3) == 0);
  CHECK(origins.after(2, 0, 3) == 2);
}

TEST_CASE("cluster clients, and a minority of other clients, do not attract the leader to a node", "[origins]") {
  WatchedOrigins origins;
  CHECK(origins.after(50, 10, 0, 0, 10'000) == 0);
  // The reader of a feed may send a few commands, or one for each write.
  for (const uint64_t commands : {250, 10'000}) {
    CHECK(origins.after(50, 0, 0, commands, 10'000) == 0);
    CHECK(origins.zone().empty());
  }
  CHECK(origins.after(16, 0, 30'000, 0, 10'000) == 2);
  CHECK(origins.after(4, 0, 0, 0, 10'000) == 0);
}

TEST_CASE("under a steady load of two nodes the winner soon stops changing", "[origins]") {
  SeededRandom random(7);
  for (const uint64_t commands : {2, 10, 50, 300, 2000}) {
    for (uint64_t percent = 30; percent <= 95; percent += 5) {
      CAPTURE(commands, percent);
      WatchedOrigins origins(NodeId{percent % 2});
      const auto pass_period = [&] {
        uint64_t first = 0;
        for (uint64_t i = 0; i < commands; ++i) first += random.below(100) < percent ? 1 : 0;
        return origins.after(1, first, commands - first);
      };
      origins.after(random.below(20), commands, 0);  // Another load comes first.
      for (int period = 0; period < 36; ++period) pass_period();
      const uint64_t settled = origins.node().value;
      int changed = 0;
      for (int period = 0; period < 720; ++period) changed += pass_period() != settled ? 1 : 0;
      CHECK(changed == 0);
    }
  }
}

TEST_CASE("a saturated range loop gives up its ranges, and takes them back if their throughput falls", "[origins]") {
  LoopRelief relief;
  CHECK_FALSE(yields_after(relief, 100, 0.85, 1000));
  CHECK_FALSE(yields_after(relief, 2, 1, 1000));
  CHECK(yields_after(relief, 1, 1, 1000));
  CHECK(relief.has_trial_failed(499));
  CHECK_FALSE(relief.has_trial_failed(500));
  SECTION("it helps") {
    CHECK(yields_after(relief, 100, 0.2, 1500));
    CHECK(yields_after(relief, 2, 0.1, 700));
    CHECK_FALSE(yields_after(relief, 1, 0.1, 700));
  }
  SECTION("it harms") {
    CHECK_FALSE(yields_after(relief, 1, 1, 400));
    for (int round = 0; round < 100; ++round) CHECK_FALSE(yields_after(relief, 1, 1, 1000));
    CHECK(yields_after(relief, 6, 1, 100));
  }
}

TEST_CASE("internal commands are not counted as load of a node's clients", "[origins]") {
  using Kind = ReplyAddress::Kind;
  OriginCounts counts;
  ReplyTarget by_map{{Kind::kSession, {}, 1}};
  by_map.follows_map = true;
  counts.count(by_map, false);
  counts.count({{Kind::kSession, {}, 1}}, false);
  counts.count({{Kind::kPeer, {3}, 1, 8}}, false);
  for (const bool for_client : {false, true}) {
    counts.count({{Kind::kCallback, {}, 1}}, for_client);
    counts.count({{Kind::kPeer, {2}, 1, uint64_t{1} << 63 | 8}}, for_client);
  }
  CHECK((counts.own == 2 && counts.own_by_map == 1));
  CHECK(counts.peers == std::vector<std::pair<NodeId, uint64_t>>{{{2}, 1}, {{3}, 1}});
}

TEST_CASE("the clients' location is appended to the range facts, so that older builds can read the frame",
          "[origins]") {
  RangeFactsFrame frame{"zone", {{RangeId{4}, {.generation = 1}}}};
  frame.machine = GENERATE("", "m");
  const std::string older = frame.encode();
  frame.ranges[RangeId{4}].clients = {NodeId{2}, "west"};
  frame.loop_is_full = GENERATE(false, true);
  CHECK(frame.encode().starts_with(older));
  const RangeFactsFrame decoded = RangeFactsFrame::decode(frame.encode()).value();
  CHECK(decoded.ranges.at(RangeId{4}).clients == frame.ranges[RangeId{4}].clients);
  CHECK(decoded.encode() == frame.encode());
  CHECK_FALSE(RangeFactsFrame::decode(frame.encode().substr(0, frame.encode().size() - 1)));
}

TEST_CASE("leader zones are stored, and refused in a leaderless keyspace", "[origins]") {
  KeyspaceRecord record;
  CHECK(check_leader_zones_setting(record).empty());
  record.leader_zones = {"east", "west"};
  CHECK(KeyspaceRecord::decode(record.encode()) == record);
  CHECK(check_leader_zones_setting(record).empty());
  record.replication.protocol = consensus::Protocol::kSites;
  CHECK(check_leader_zones_setting(record).contains("have no leader"));
}
