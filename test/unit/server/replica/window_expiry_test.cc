// Keys that expire with their time window under twcs.
#include "base/random.h"
#include "test/support/quiet_range.h"

namespace cairn::test {
namespace {

struct WindowedKeys : QuietRange {
  WindowedKeys() {
    create_keyspace({.strategy = storage::StrategyKind::kTwcs, .window_ms = 1000});
    REQUIRE(run({"SELECT", "16"}) == "+OK\r\n");
  }
  std::string run(const Words& command) { return last_reply(*nodes[0]->session, {command}); }
  // Writes ten new keys a second.
  void write_for(int seconds, int ttl_seconds) {
    for (int i = 0; i < 10 * seconds; ++i, h.run_for(100 * kMillisecond))
      REQUIRE(run({"SET", "key:" + std::to_string(++written), "value", "EX", std::to_string(ttl_seconds)}) ==
              "+OK\r\n");
  }
  void restart(size_t node) {
    QuietRange::restart(*nodes[node]);
    h.run_for(2 * kSecond);
  }
  void check_key_count(size_t keys) {
    CHECK(run({"DBSIZE"}) == ":" + std::to_string(keys) + "\r\n");
    for (HarnessNode* node : nodes) CHECK(replica(*node).tablet().row_sum().rows == static_cast<int64_t>(keys));
  }
  int written = 0;
};

TEST_CASE_METHOD(WindowedKeys, "twcs drops a window of expired keys unread, and writes no tombstone") {
  for (int second = 0; second < 20; ++second) {
    write_for(1, 5);
    for (const storage::SstableInfo& table : replica(leader()).tablet().tables()) REQUIRE(table.tombstones == 0);
    REQUIRE(run({"DBSIZE"}) == ":" + std::to_string(rows()) + "\r\n");
    REQUIRE(rows() <= 75);
  }
  h.run_for(10 * kSecond);
  check_key_count(0);
  for (HarnessNode* node : nodes) {
    CHECK(replica(*node).tablet().tables().empty());
    CHECK(replica(*node).tablet().stats().amplification.expired_read_bytes == 0);
  }
  const LogIndex applied = replica(leader()).applied();
  h.run_for(10 * kSecond);
  CHECK(replica(leader()).applied() == applied);
}

TEST_CASE_METHOD(
    WindowedKeys,
    "a key whose TTL fits one window is dropped with that window, even if its log entry has a later time") {
  run({"SET", "k", "value", "PX", "990"});
  h.run_for(1500 * kMillisecond);
  CHECK(run({"DBSIZE"}) == ":1\r\n");
  h.run_for(10 * kSecond);
  check_key_count(0);
}

TEST_CASE_METHOD(WindowedKeys, "an older version of a key does not return when the window of the newer one goes") {
  run(GENERATE(Words{"SET", "k", "old"}, Words{"SET", "k", "old", "EX", "1000"}));
  write_for(3, 2);
  run({"SET", "k", "new", "EX", "2"});
  h.run_for(20 * kSecond);
  check_key_count(0);
  CHECK(run({"GET", "k"}) == "$-1\r\n");
}

TEST_CASE_METHOD(WindowedKeys,
                 "a client that starts listening is notified of a key that was to expire with its window") {
  run({"SET", "listened", "value", "EX", "5"});
  h.run_for(2 * kSecond);
  server::Session& listener = client(follower());
  SECTION("by a notification") {
    last_reply(listener, {{"CONFIG", "SET", "notify-keyspace-events", "Ex"}, {"SUBSCRIBE", "__keyevent@16__:expired"}});
  }
  SECTION("by an invalidation") {
    last_reply(listener, {{"HELLO", "3"}, {"SELECT", "16"}, {"CLIENT", "TRACKING", "ON"}, {"GET", "listened"}});
  }
  h.run_for(3500 * kMillisecond);
  CHECK_THAT(take(listener), Catch::Contains("listened"));
}

TEST_CASE_METHOD(WindowedKeys, "expired keys that wait for their window evict no live key under a new size limit") {
  const Words live = numbered({"EXISTS"}, 50);
  for (size_t i = 1; i < live.size(); ++i) {  // Each window gets a live key, so that none can be dropped.
    run({"SET", live[i], "value", "EX", "1000"});
    for (size_t k = 0; k < 40; ++k) run({"SET", live[i] + ":" + std::to_string(k), std::string(1000, 'v'), "EX", "20"});
  }
  h.run_for(23 * kSecond);
  REQUIRE(rows() > 1000);
  REQUIRE(run({"CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", "200000"}) == "+OK\r\n");
  h.run_for(5 * kSecond);
  CHECK(run(live) == ":50\r\n");
  check_key_count(50);
}

TEST_CASE_METHOD(WindowedKeys, "expired windows above permanent keys do not pile up as runs of tombstones") {
  for (int i = 1; i <= 400; ++i) run({"SET", "key:" + std::to_string(i), "permanent"});
  write_for(30, 2);
  h.run_for(10 * kSecond);
  check_key_count(100);
  CHECK(replica(leader()).tablet().tables().size() <= 5);
}

TEST_CASE_METHOD(WindowedKeys, "a watched key that has gone with its window aborts the transaction") {
  run({"SET", "k", "value", "EX", "2"});
  run({"WATCH", "k"});
  h.run_for(10 * kSecond);
  REQUIRE(rows() == 0);
  CHECK(last_reply(*nodes[0]->session, {{"MULTI"}, {"SET", "k", "other"}, {"EXEC"}}) == "*-1\r\n");
}

struct SteppedClock : Clock {
  Instant now() const override { return steady->now(); }
  uint64_t wall_ms() const override { return steady->wall_ms() + ahead_ms; }
  const Clock* steady = nullptr;
  uint64_t ahead_ms = 0;
};

// The clock comes first, because it has to outlive the nodes.
struct WindowedKeysWithClock : SteppedClock, WindowedKeys {
  WindowedKeysWithClock() {
    steady = &h.machine.clock;
    for (size_t node = 0; node < nodes.size(); ++node) {
      h.clocks[nodes[node]->options.data_dir] = this;
      restart(node);
    }
    REQUIRE(run({"SELECT", "16"}) == "+OK\r\n");
  }
};

TEST_CASE_METHOD(WindowedKeysWithClock,
                 "keys that expired while all clocks were ahead are also gone on a replica that was down") {
  const server::NodeOptions absent = nodes[2]->options;
  h.stop(absent.addresses.peer);
  h.run_for(3 * kSecond);
  write_for(3, 1000);
  REQUIRE(replica(*nodes[0]).tablet().expiry_window_ms() != 0);
  ahead_ms = 3'600'000;
  h.run_for(15 * kSecond);
  REQUIRE(run({"GET", "key:1"}) == "$-1\r\n");
  ahead_ms = 0;
  h.run_for(GENERATE(8, 30) * kSecond);  // The range's time goes back between these two moments.
  nodes[2] = &h.start(absent);
  h.run_for(40 * kSecond);
  check_key_count(0);
}

TEST_CASE_METHOD(WindowedKeysWithClock,
                 "the keys that a jump of all clocks has expired are deleted although the leader restarts") {
  // The restarted leader gets its range back only if it is the preferred one, which leads now.
  HarnessNode* const stopped = GENERATE(false, true) ? &leader() : &follower();
  const server::NodeOptions absent = stopped->options;
  std::erase(nodes, stopped);
  h.stop(absent.addresses.peer);
  h.run_for(3 * kSecond);
  HarnessNode &first = leader(), &second = follower();
  server::NodeOptions former = first.options;
  former.raft.election_timeout = 60 * kSecond;  // It loses the election.
  REQUIRE(run({"SELECT", "16"}) == "+OK\r\n");
  for (int i = 0; i < 3000; ++i) run({"SET", std::to_string(i), "value", "EX", "1000"});
  h.run_for(3 * kSecond);
  const uint64_t before_ms = h.machine.clock.wall_ms();
  ahead_ms = 3'600'000;
  REQUIRE(h.run_until([&] { return replica(second).tablet().applied().time_ms > before_ms + ahead_ms; }));
  if (GENERATE(false, true)) {  // After its restart, the former leader finds the jump in its log or in its files.
    replica(first).tablet().flush();
    h.run_for(10 * kMillisecond);
  }
  h.stop(former.addresses.peer);
  REQUIRE(replica(second).tablet().row_sum().rows > 0);
  h.run_for(5 * kSecond);
  nodes = {&second, &h.start(former)};
  h.run_for(10 * kSecond);
  ahead_ms = 0;
  h.run_for(30 * kSecond);  // The range's time goes back.
  nodes.push_back(&h.start(absent));
  h.run_for(40 * kSecond);
  for (HarnessNode* node : nodes) CHECK(replica(*node).tablet().row_sum().rows == 0);
}

TEST_CASE_METHOD(WindowedKeys, "under twcs all replicas end with the exact count, whatever was overwritten") {
  const uint64_t seed = GENERATE(Catch::Generators::range(1U, 25U));
  CAPTURE(seed);
  SeededRandom random(seed);
  server::Session& listener = client(*nodes[0]);
  std::map<std::string, bool> stays;
  for (int step = 0; step < 200; ++step, h.run_for(random.below(200) * kMillisecond)) {
    const std::string key = std::to_string(random.below(seed % 2 == 0 ? 50 : 2000));
    const std::string value(seed % 3 == 0 && random.chance(0.1) ? 3000 : 5, 'v');
    stays[key] = seed % 4 == 0 && random.chance(0.1);
    const Words set = stays[key] ? Words{"SET", key, value}
                                 : Words{"SET", key, value, "PX", std::to_string(random.between(900, 4000))};
    REQUIRE(run(set) == "+OK\r\n");
    if (random.chance(0.02)) stays[key] = run({"DEL", key}).empty();
    if (random.chance(0.01)) restart(random.between(1, 2));
    if (random.chance(0.02)) last_reply(listener, {{"CLIENT", "TRACKING", random.chance(0.3) ? "ON" : "OFF"}});
  }
  last_reply(listener, {{"CLIENT", "TRACKING", "OFF"}});
  h.run_for(20 * kSecond);
  check_key_count(static_cast<size_t>(std::ranges::count_if(stays, [](const auto& key) { return key.second; })));
  for (const auto& [key, exists] : stays) REQUIRE(run({"EXISTS", key}) == (exists ? ":1\r\n" : ":0\r\n"));
}

}  // namespace
}  // namespace cairn::test
