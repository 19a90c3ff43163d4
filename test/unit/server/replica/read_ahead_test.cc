// Commands whose blocks were read ahead run once, and a device that hangs holds up no connection.
#include <catch2/catch.hpp>

#include "server/call/standstill.h"
#include "storage/tablet/reads/block_read_ahead.h"
#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

struct ColdRange : test::QuietRange {
  static constexpr int kKeys = 2000;

  ColdRange()
      : QuietRange([](size_t /*node*/, NodeOptions& options) {
          options.whole = true;
          options.balance = false;
          options.store.block_cache_bytes = 16U << 10U;
          options.store.hot_row_bytes = 0;
        }) {
    Commands sets;
    for (int key = 0; key < kKeys; ++key) sets.push_back({"SET", name(key), value(key)});
    REQUIRE(last_reply(session, sets) == "+OK\r\n");
    h.run_for(kSecond);
    replica(node).tablet().flush();
    h.run_for(kSecond);
    h.fs.set_cold(true);
    for (int key = kKeys - 10; key < kKeys; ++key) REQUIRE(ask(session, {"GET", name(key)}) == test::bulk(value(key)));
  }
  static std::string name(int key) { return "key" + std::to_string(key); }
  static std::string value(int key) { return std::to_string(key) + std::string(1000, 'v'); }
  const ReplicaMetrics& metrics() const { return node.node->data_plane().counters().replica; }

  test::HarnessNode& node = leader();
  Session& session = client(node);
};

TEST_CASE_METHOD(ColdRange, "with read-ahead, commands on cold keys are evaluated once, in a pipeline of any length") {
  const int count = GENERATE(1, 16, 300);
  Commands gets;
  Words expected;
  for (int key = 0; key < count; ++key) {
    gets.push_back({"GET", name(key)});
    expected.push_back(test::bulk(value(key)));
  }
  const uint64_t evaluations = metrics().evaluations.get(), fetches = metrics().row_fetches.get();
  send(session, gets);
  CHECK((session.paused() && !session.idle()));
  CHECK(replies(session, gets.size()) == expected);
  // A block that is in the cache when its pipeline is looked at may have left when its command runs.
  const uint64_t slack = gets.size() / 20;
  CHECK(metrics().evaluations.get() - evaluations <= gets.size() + slack);
  CHECK(metrics().row_fetches.get() - fetches <= slack);
}

TEST_CASE_METHOD(ColdRange, "the leader reads the blocks of a forwarded pipeline ahead, also if its cache is full") {
  Commands gets;
  for (int key = 0; key < 200; ++key) gets.push_back({"GET", name(key)});
  REQUIRE(last_reply(session, gets) == test::bulk(value(199)));
  const uint64_t fetches = metrics().row_fetches.get();
  CHECK(last_reply(client(follower()), {{"GET", name(500)}, {"GET", name(600)}, {"GET", name(700)}}) ==
        test::bulk(value(700)));
  CHECK(metrics().row_fetches.get() - fetches == 1);
}

TEST_CASE_METHOD(ColdRange, "a block that was read ahead hides no newer write") {
  h.background_hangs = true;
  send(session, {{"GET", name(1)}, {"APPEND", name(2), "!"}, {"GET", name(2)}, {"GET", name(3)}});
  REQUIRE(session.paused());
  REQUIRE(last_reply(client(node), {{"SET", name(1), "new"}}) == "+OK\r\n");
  h.background_hangs = false;
  CHECK(replies(session, 4) == Words{test::bulk("new"), ":1002\r\n", test::bulk(value(2) + "!"), test::bulk(value(3))});
}

TEST_CASE_METHOD(ColdRange, "commands go on without their blocks while the device hangs") {
  for (int round = 0; round < 2; ++round) {
    h.background_hangs = true;
    send(session, {{"SET", "other", "v"}, {"GET", name(10 + round)}});
    REQUIRE(session.paused());
    CHECK(replies(session, 1, 2 * storage::BlockReadAhead::kPatience) == Words{"+OK\r\n"});
    Session& later = client(node);
    send(later, {{"GET", name(20 + round)}});
    CHECK_FALSE(later.paused());
    h.background_hangs = false;
    CHECK(replies(session, 1) == Words{test::bulk(value(10 + round))});
    CHECK(replies(later, 1) == Words{test::bulk(value(20 + round))});
    h.run_for(kSecond);
  }
}

TEST_CASE_METHOD(ColdRange, "a connection may close while its blocks are being read ahead") {
  Session& leaving = client(node);
  send(leaving, {{"GET", name(1)}, {"APPEND", name(2), "!"}});
  REQUIRE(leaving.paused());
  if (GENERATE(false, true)) {
    leaving.on_client_end();
    CHECK(replies(leaving, 2) == Words{test::bulk(value(1)), ":1002\r\n"});
  } else {
    leaving.on_close();
    node.node->data_plane().router().remove_session(leaving.id());
    clients.pop_back();
    h.run_for(kSecond);
    CHECK(ask(session, {"GET", name(2)}) == test::bulk(value(2)));
  }
}

TEST_CASE_METHOD(ColdRange, "commands that wait for blocks are not run if their client disconnects during a stall") {
  Session& leaving = client(node);
  send(leaving, {{"SET", "given-up", "v"}, {"GET", name(1)}});
  REQUIRE(leaving.paused());
  // This timer stands for the one with which the owner of the connection notices a standstill.
  h.machine.loop.run_after(Standstill::kGap / 2, [&leaving] { leaving.on_client_end(/*gave_up=*/true); });
  h.machine.clock.advance(Standstill::kGap + kMillisecond);
  for (const std::string& reply : replies(leaving, 2)) CHECK_THAT(reply, Catch::Contains("closed the connection"));
  CHECK(ask(session, {"GET", "given-up"}) == "$-1\r\n");
}

TEST_CASE_METHOD(ColdRange, "a node whose rows are in memory stops reading ahead") {
  for (int i = 0; i < 300; ++i) REQUIRE(ask(session, {"GET", "absent"}) == "$-1\r\n");
  CHECK_FALSE(node.node->data_plane().router().reads_ahead());
}

}  // namespace
}  // namespace cairn::server
