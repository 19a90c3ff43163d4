// What commands answer when some of their ranges, or all, are gone.
#include <catch2/catch.hpp>

#include "server/call/outcome.h"
#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

struct OneCopyEach : test::QuietRange {
  OneCopyEach() {
    create({.strategy = {}, .replication_factor = 1, .name = "single", .number = 20, .ranges = 6});
    REQUIRE(ask(session, {"SELECT", "20"}) == "+OK\r\n");
  }
  void create(const KeyspaceRecord& record) {
    order({.kind = Request::Kind::kCreateKeyspace, .text = record.encode()});
    h.run_for(5 * kSecond);
  }
  Session& session = client(*nodes[0]);
};

TEST_CASE("a command on many ranges reports \"not applied\" only if no part can have been applied") {
  const std::string down = "-CLUSTERDOWN no leader; the command was not applied\r\n", unknown = "-INDETERMINATE x\r\n";
  CHECK(error_of_parts(down, false) == down);
  CHECK(error_of_parts(unknown, true) == unknown);
  CHECK(
      error_of_parts(down, true) ==
      "-INDETERMINATE the command may have been applied in part, because a part has failed: CLUSTERDOWN no leader\r\n");
  CHECK(outcome_of(error_of_parts(kReshaped, false)) == Outcome::kNotApplied);
  CHECK(outcome_of(error_of_parts("-MISCONF full\r\n", true)) == Outcome::kUnknown);
}

TEST_CASE_METHOD(OneCopyEach, "a write on many ranges gets INDETERMINATE if one range is unavailable") {
  nodes[0]->node->data_plane().router().hub().settings.cross_range_parts = true;
  for (int key = 0; key < 40; ++key) REQUIRE(ask(session, {"SET", std::to_string(key), "v"}) == "+OK\r\n");
  cut_off(*nodes[2]);
  h.run_for(3 * kSecond);
  CHECK_THAT(ask(session, {"DBSIZE"}), Catch::StartsWith("-CLUSTERDOWN"));
  CHECK_THAT(ask(session, numbered({"EXISTS"}, 40)), Catch::StartsWith("-CLUSTERDOWN"));
  const std::string reply = ask(session, GENERATE(Words{"FLUSHDB"}, Words{"FLUSHALL"}, numbered({"DEL"}, 40)));
  CHECK_THAT(reply, Catch::StartsWith("-INDETERMINATE") && !Catch::Contains("not applied"));
}

TEST_CASE_METHOD(OneCopyEach, "no node takes a command for an ordered keyspace that is deleted") {
  const KeyspaceRecord record{
      .strategy = {}, .name = "events", .number = 21, .sharding = Sharding::kRange, .ranges = 1};
  create(record);
  std::vector<Session*> sessions;
  for (test::HarnessNode* node : nodes) {
    sessions.push_back(&client(*node));
    REQUIRE(last_reply(*sessions.back(), {{"SELECT", "21"}, {"SET", "k", "v"}}) == "+OK\r\n");
  }
  order({.kind = Request::Kind::kDeleteKeyspace, .text = record.encode()});
  h.run_for(3 * kSecond);
  create(record);
  for (Session* old : sessions) {
    for (const Words& words : Commands{{"SET", "k", "v"}, {"GET", "k"}, {"BLPOP", "k", "1"}, {"DBSIZE"}})
      CHECK(ask(*old, words) == kKeyspaceDeleted);
  }
}

TEST_CASE_METHOD(OneCopyEach, "a key is within the bounds of its own range only, and not of the system range") {
  const std::array<std::string_view, 3> argv{"SET", "k", "v"};
  const CommandCall call{find_command("SET"), argv, {{}, sharding::key_slot("k")}, 2, {}};
  for (const auto& [id, replica] : nodes[0]->node->replicas()) CHECK(is_within_bounds(*replica, call) == (id == range));
}

}  // namespace
}  // namespace cairn::server
