// The commands of a plain client take effect in the order of its connection, whatever their ranges.
#include <catch2/catch.hpp>

#include "storage/log/shared_log.h"
#include "test/support/quiet_range.h"
#include "test/support/session_harness.h"
#include "test/support/slow_writer.h"

namespace cairn::server {
namespace {

const std::string kBehind = "-" + std::string(kBehindFailure) + "\r\n";

// The keys `a`, `b`, `c` and `d` lie in four ranges.
struct SpreadKeys : test::TestCluster {
  explicit SpreadKeys(uint32_t node_count = 3, bool lease_reads = false)
      : TestCluster({.nodes = node_count}, [lease_reads](size_t /*node*/, NodeOptions& options) {
          options.balance = false;
          options.failures.lease_reads = lease_reads;
          options.ranges = 4;
          options.wait_for_leader = 2 * kSecond;
        }) {}

  uint64_t transactions() const {
    uint64_t count = 0;
    for (const test::HarnessNode* one : nodes) count += one->node ? one->node->admin().transactions().committed : 0;
    return count;
  }
  Words ask_all(Session& session, const Commands& commands) {
    send(session, commands);
    return replies(session, commands.size());
  }
  // The key stays busy until `h.background_hangs` is false again.
  Session& occupy(const std::string& key) {
    Session& session = client(leader_of(key));
    h.background_hangs = true;
    send(session, {test::QuietRange::long_script("return redis.call('INCR', KEYS[1])", key)});
    h.run_for(kSecond / 2);
    return session;
  }
};

TEST_CASE("the messages of a connection keep their order, also if scripts and transactions publish them") {
  SpreadKeys cluster(GENERATE(1U, 3U));
  const size_t depth = GENERATE(1U, 2U, 24U);
  Session &publisher = cluster.client(*cluster.nodes.front()), &subscriber = cluster.client(*cluster.nodes.back());
  cluster.ask(subscriber, {"SUBSCRIBE", "news"});
  SpreadKeys::Words wanted;
  SpreadKeys::Commands pipeline;
  for (size_t number = 0; number < 48; ++number) {
    const std::string text = std::to_string(number), key(1, static_cast<char>('a' + (number * 3 % 4)));
    if (number % 5 == 2) {
      pipeline.push_back({"PUBLISH", "news", text});
    } else if (number % 5 == 4) {
      pipeline.append_range(
          SpreadKeys::Commands{{"MULTI"}, {"MSET", "a", "1", key, "1"}, {"PUBLISH", "news", text}, {"EXEC"}});
    } else {
      pipeline.push_back(
          {"EVAL", "redis.call('SET', KEYS[1], 1) redis.call('PUBLISH', 'news', ARGV[1])", "1", key, text});
    }
    wanted.push_back(test::request({"message", "news", text}));
    if ((number + 1) % depth == 0) cluster.ask_all(publisher, std::exchange(pipeline, {}));
  }
  CHECK(cluster.replies(subscriber, wanted.size()) == wanted);
}

TEST_CASE("a script that only publishes is answered when its message has its place, also with a lease") {
  SpreadKeys cluster(GENERATE(1U, 3U), GENERATE(false, true));
  const std::string key = GENERATE("a", "b", "c", "d"), channel = "news";
  Session &publisher = cluster.client(cluster.leader_of(key)), &subscriber = cluster.client(*cluster.nodes.back());
  cluster.ask(subscriber, {"SUBSCRIBE", channel});
  SpreadKeys::Words wanted;
  SpreadKeys::Commands pipeline;
  for (size_t number = 0; number < 8; ++number) {
    const std::string text = std::to_string(number);
    pipeline.push_back({"EVAL", "redis.call('PUBLISH', ARGV[1], ARGV[2])", "1", key, channel, text});
    if (number % 2 == 1) pipeline.back() = {"PUBLISH", channel, text};
    wanted.push_back(test::request({"message", channel, text}));
  }
  cluster.ask_all(publisher, pipeline);
  CHECK(cluster.replies(subscriber, wanted.size()) == wanted);
}

TEST_CASE("a script that publishes is not answered before its commit, whatever its consistency level") {
  SpreadKeys cluster;
  const std::string key = GENERATE("a", "b", "c", "d");
  Session &publisher = cluster.client(cluster.leader_of(key)), &subscriber = cluster.client(*cluster.nodes.back());
  cluster.ask(subscriber, {"SUBSCRIBE", "news"});
  cluster.h.frame_delay = kMillisecond;
  SpreadKeys::Words wanted;
  for (size_t number = 0; number < 8; ++number) {
    const std::string text = std::to_string(number),
                      script = "redis.call('INCR', KEYS[1]) redis.call('PUBLISH', 'news', ARGV[1])";
    const SpreadKeys::Words weak_write{"CAIRN.WITH", "ONE", "EVAL", script, "1", key, text};
    CHECK_FALSE(cluster.ask(publisher, number % 2 == 0 ? weak_write : SpreadKeys::Words{"PUBLISH", "news", text})
                    .starts_with('-'));
    wanted.push_back(test::request({"message", "news", text}));
  }
  CHECK(cluster.replies(subscriber, wanted.size()) == wanted);
}

TEST_CASE("a read of a live field passes a write that waits for the deletion of expired fields") {
  SpreadKeys cluster(1);
  Session &writer = cluster.client(cluster.leader_of("a")), &reader = cluster.client(cluster.leader_of("a"));
  SpreadKeys::Words fill{"HSETEX", "a", "PX", "2000", "FIELDS", "1000"};
  fill.resize(fill.size() + 2000, "1");
  for (size_t round = 0; round < 20; ++round) {
    for (size_t field = 0; field < 1000; ++field) fill[6 + (2 * field)] = std::to_string((1000 * round) + field);
    REQUIRE(cluster.ask(writer, fill) == ":1\r\n");
  }
  REQUIRE(cluster.ask(writer, {"HSET", "a", "live", "x"}) == ":1\r\n");
  cluster.h.machine.clock.advance(3 * kSecond);
  SpreadKeys::send(writer, {{"HSET", "a", "live", "y"}, {"HLEN", "a"}});
  CHECK(cluster.ask(reader, {"HGET", "a", "live"}) == "$1\r\nx\r\n");
  CHECK(cluster.replies(writer, 2) == SpreadKeys::Words{":0\r\n", ":1\r\n"});
}

TEST_CASE("a command that waits holds up the later commands of its connection, in any range",
          "[local-ranges-pass-waiting-command]") {
  SpreadKeys cluster(GENERATE(1U, 3U));
  const std::string later = GENERATE("b", "{a}other");
  const bool is_ordered = GENERATE(true, false);
  Session &pipeline = cluster.client(*cluster.nodes.back()), &observer = cluster.client(*cluster.nodes.front());
  if (!is_ordered) REQUIRE(cluster.ask(pipeline, {"CAIRN.CONSISTENCY", "ORDER", "KEY"}) == "+OK\r\n");
  cluster.occupy("a");
  SpreadKeys::send(pipeline, {{"INCR", "a"}, {"SET", later, "1"}});
  cluster.h.run_for(kSecond);
  // A command that is queued at the leader also holds up the readers of its key.
  CHECK(cluster.ask(observer, {"EXISTS", later}, kSecond) == (later != "b" ? "" : is_ordered ? ":0\r\n" : ":1\r\n"));
  cluster.h.background_hangs = false;
  CHECK(cluster.replies(pipeline, 2) == SpreadKeys::Words{":2\r\n", "+OK\r\n"});
}

TEST_CASE_METHOD(SpreadKeys, "a pipeline over many ranges is one transaction, and each command has its own reply") {
  Session& session = client(*nodes.at(GENERATE(0U, 1U, 2U)));
  CHECK(ask_all(session, {{"SET", "a", "x"},
                          {"RPUSH", "b", "y"},
                          {"INCR", "a"},
                          {"GET", "b"},
                          {"EVAL", "return redis.call('INCR', KEYS[1])", "1", "c"},
                          {"GET", "a"}}) ==
        Words{"+OK\r\n", ":1\r\n", "-ERR value is not an integer or out of range\r\n",
              "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n", ":1\r\n", test::bulk("x")});
  CHECK(transactions() >= 4);
  const uint64_t before = transactions();
  CHECK(ask_all(session, {{"GET", "a"}, {"GET", "d"}, {"EXISTS", "b"}, {"GET", "c"}}) ==
        Words{test::bulk("x"), "$-1\r\n", ":1\r\n", test::bulk("1")});
  CHECK_THAT(ask_all(session, {{"GET", "a"}, {"GET", "b"}, {"GET", "c"}})[1], Catch::StartsWith("-WRONGTYPE"));
  CHECK(ask_all(session, {{"SET", "a", "1"}, {"SET", "{a}1", "1"}, {"SET", "b", "1"}}).back() == "+OK\r\n");
  CHECK(transactions() == before);
}

TEST_CASE_METHOD(SpreadKeys, "a blocked client gets a pushed element before the next command of the pipeline") {
  Session &worker = client(*nodes[1]), &pipeline = client(*nodes.at(GENERATE(0U, 1U, 2U)));
  send(worker, {GENERATE(Words{"BLPOP", "c", "0"}, Words{"BLPOP", "c", "d", "0"})});
  h.run_for(kSecond / 2);
  const Words got = ask_all(
      pipeline, {{"SET", "a", "1"}, {"SET", "b", "1"}, {"RPUSH", "c", "job"}, {"LPOP", "c"}, {"SET", "a", "2"}});
  CHECK(got[3] == "$-1\r\n");
  CHECK(receive(worker) == test::request({"c", "job"}));
}

TEST_CASE_METHOD(SpreadKeys, "a pipeline that only pushes stays one transaction beside a blocked client") {
  Session& worker = client(*nodes[1]);
  send(worker, {{"BRPOP", "c", "0"}});
  h.run_for(kSecond);
  ask_all(client(*nodes[0]), {{"SET", "a", "1"}, {"LPUSH", "c", "a"}, {"SET", "b", "1"}, {"LPUSH", "c", "b"}});
  CHECK(receive(worker) == test::request({"c", "a"}));
  CHECK(transactions() == 4);
}

TEST_CASE_METHOD(SpreadKeys, "a pipeline that waits for one key does not keep its other keys locked") {
  const std::string busy = GENERATE("a", "b", "c", "d");
  occupy(busy);
  Session &pipeline = client(*nodes[0]), &other = client(*nodes[1]);
  send(pipeline, {{"INCR", "a"}, {"INCR", "b"}, {"INCR", "c"}, {"INCR", "d"}});
  h.run_for(kSecond);
  for (const char* key : {"a", "b", "c", "d"}) {
    if (key != busy) CHECK_THAT(ask(other, {"INCR", key}, kSecond / 10), Catch::StartsWith(":"));
  }
  h.background_hangs = false;
  CHECK_THAT(replies(pipeline, 4).back(), Catch::StartsWith(":"));
}

TEST_CASE_METHOD(SpreadKeys, "the commands around a long script of a pipeline still share commits") {
  Commands pipeline;
  for (size_t i = 0; i < 400; ++i) pipeline.push_back({"INCR", std::string(1, "abcd"[i % 4])});
  pipeline[200] = test::QuietRange::long_script("return redis.call('INCR', KEYS[1])", "a");
  CHECK(ask_all(client(*nodes[0]), pipeline).back() == ":100\r\n");
  CHECK(transactions() > 380);
}

TEST_CASE_METHOD(SpreadKeys,
                 "under an LRU policy, a pipeline neither touches keys with TTL nor hides their idle time") {
  Session& session = client(*nodes[0]);
  REQUIRE(ask(session, {"CONFIG", "SET", "maxmemory-policy", "allkeys-lru"}) == "+OK\r\n");
  REQUIRE(ask(session, {"MSET", "a", "1", "b", "1", "c", "1"}) == "+OK\r\n");
  h.run_for(10 * kSecond);
  const Words idle_time{"EVAL", "return redis.call('OBJECT', 'IDLETIME', KEYS[1]) > 5", "1", "a"};
  CHECK(ask_all(session, {{"TTL", "a"}, {"TTL", "b"}, {"TTL", "c"}, idle_time}).back() == ":1\r\n");
}

TEST_CASE_METHOD(SpreadKeys, "under an LRU policy, deletions join the run of their pipeline") {
  Session& session = client(*nodes[0]);
  REQUIRE(ask(session, {"CONFIG", "SET", "maxmemory-policy", "allkeys-lru"}) == "+OK\r\n");
  REQUIRE(ask(session, {"SET", "b", "1"}) == "+OK\r\n");
  h.run_for(kSecond);
  CHECK(ask_all(session, {{"SET", "a", "1"}, {"DEL", "b"}, {"SET", "c", "1"}, {"UNLINK", "d"}}) ==
        Words{"+OK\r\n", ":1\r\n", "+OK\r\n", ":0\r\n"});
  CHECK(transactions() == 4);
}

TEST_CASE("the ranges of a single node need no transaction for a pipeline") {
  SpreadKeys cluster(1);
  Session& session = cluster.client(*cluster.nodes[0]);
  CHECK(cluster.ask_all(session, {{"SET", "a", "1"}, {"SET", "b", "2"}, {"SET", "c", "3"}, {"GET", "a"}}).back() ==
        test::bulk("1"));
  CHECK(cluster.transactions() == 0);
}

TEST_CASE_METHOD(SpreadKeys, "overwriting collections in a run leaves none of their elements") {
  Session& session = client(*nodes[0]);
  for (const char* key : {"a", "b", "c"})
    REQUIRE(ask(session, test::QuietRange::numbered({"SADD", key}, 2000)) == ":2000\r\n");
  ask_all(session, {{"SET", "a", "1"}, {"SETEX", "b", "100", "1"}, {"SET", "c", "1", "EX", "100"}});
  CHECK(ask_all(session, {{"SET", "a", "2", "NX", "GET"}, {"DEL", "b"}, {"TTL", "c"}, {"SCARD", "b"}}) ==
        Words{test::bulk("1"), ":1\r\n", ":100\r\n", ":0\r\n"});
}

TEST_CASE_METHOD(SpreadKeys,
                 "a failure of the cluster refuses the rest of the pipeline at once, and no later command") {
  test::HarnessNode& survivor = *nodes[0];
  Session& session = client(survivor);
  stop(*nodes[1]);
  stop(*nodes[2]);
  h.run_for(5 * kSecond);
  const Commands pipeline{{"SET", "a", "1"}, {"SET", "b", "1"}, {"PING"}, {"MSET", "c", "1", "d", "1"},
                          {"MULTI"},         {"INCR", "c"},     {"EXEC"}, {"GET", "d"}};
  send(session, pipeline);
  const Words got = replies(session, pipeline.size(), 3 * kSecond);
  CHECK_THAT(got[0], Catch::StartsWith("-CLUSTERDOWN no leader"));
  CHECK(Words(got.begin() + 1, got.end()) ==
        Words{kBehind, "+PONG\r\n", kBehind, "+OK\r\n", "+QUEUED\r\n", kBehind, kBehind});
  start(*nodes[1]);
  start(*nodes[2]);
  wait_until_ready();
  CHECK(ask(session, {"EXISTS", "a", "b", "c", "d"}) == ":0\r\n");
}

TEST_CASE_METHOD(SpreadKeys, "commands that still lie in the socket count as pipelined behind a failure") {
  Session& session = client(*nodes[0]);
  bool has_unread = true;
  session.watch_unread_input(has_unread);
  stop(*nodes[1]);
  stop(*nodes[2]);
  h.run_for(5 * kSecond);
  REQUIRE_THAT(ask(session, {"SET", "a", "1"}), Catch::StartsWith("-CLUSTERDOWN no leader"));
  start(*nodes[1]);
  start(*nodes[2]);
  wait_until_ready();
  has_unread = false;
  CHECK(ask(session, {"SET", "b", "1"}) == kBehind);
  CHECK(ask(session, {"SET", "b", "1"}) == "+OK\r\n");
  stop_all();
}

TEST_CASE_METHOD(SpreadKeys, "a message is published only after the writes before it in its pipeline") {
  Session &subscriber = client(*nodes[0]), &publisher = client(*nodes[1]);
  REQUIRE_THAT(ask(subscriber, {"SUBSCRIBE", "news"}), Catch::Contains("subscribe"));
  const std::string key = GENERATE("a", "b");  // Messages are ordered in the range of `b`.
  occupy(key);
  send(publisher, {{"INCR", key}, {"PUBLISH", "news", "counted"}});
  CHECK(receive(subscriber, kSecond).empty());
  h.background_hangs = false;
  CHECK_THAT(receive(subscriber), Catch::Contains("counted"));
}

// One node with four ranges, and a disk that the test controls.
struct NodeWithSlowDisk : test::TestCluster {
  NodeWithSlowDisk() : TestCluster({.nodes = 0, .founders = 1}) {
    add_node([this](NodeOptions& options) {
      options.ranges = 4;
      h.writers[options.data_dir] = &disk;
    });
    wait_until_ready();
    REQUIRE(ask(*nodes[0], {"MSET", "a", "0", "b", "0"}) == "+OK\r\n");
    h.run_for(kSecond);
  }
  ~NodeWithSlowDisk() { stop_all(); }

  test::SlowWriter disk{h.machine.loop};
};

TEST_CASE_METHOD(NodeWithSlowDisk, "a single node publishes a message only when the writes before it are durable") {
  Session &subscriber = client(*nodes[0]), &publisher = client(*nodes[0]);
  CHECK_THAT(ask(subscriber, {"SUBSCRIBE", "news"}), Catch::Contains("subscribe"));
  const std::string key = GENERATE("{a}job", "{b}job");  // Messages are ordered in the range of `b`.
  const std::string script = "return redis.call('PUBLISH', 'news', 'written')";
  const Words publish{"PUBLISH", "news", "written"};
  Commands pipeline = GENERATE_COPY(Commands{publish}, Commands{{"MULTI"}, publish, {"EXEC"}},
                                    Commands{{"MULTI"}, {"SET", "b", "1", "NX"}, publish, {"EXEC"}},
                                    Commands{{"EVAL", script, "1", "b"}}, Commands{{"EVAL", script, "0"}});
  pipeline.insert(pipeline.begin(), {GENERATE("SET", "SADD"), key, "1"});
  CAPTURE(pipeline);
  disk.hangs = true;
  send(publisher, pipeline);
  CHECK(receive(subscriber, kSecond / 2).empty());
  disk.hangs = false;
  CHECK_THAT(receive(subscriber), Catch::Contains("written"));
}

TEST_CASE_METHOD(NodeWithSlowDisk, "a crash of a single node keeps no write of a pipeline without the earlier ones",
                 "[local-ranges-tear-pipeline]") {
  const Words keys = GENERATE(Words{"{a}1", "{b}1", "{c}1", "{d}1"}, Words{"{d}1", "{c}1", "{b}1", "{a}1"});
  // Another client makes the entries of the turn larger than a usual write of the WAL.
  Session &pipeline = client(*nodes[0]), &other = client(*nodes[0]);
  disk.takes = kSecond;
  // While the WAL is busy, the ranges gather their writes over several turns.
  if (GENERATE(false, true)) {
    send(client(*nodes[0]), {{"SET", "a", "1"}});
    h.run_for(kSecond * 9 / 10);
  }
  const bool takes_turns = GENERATE(false, true);
  for (const std::string& key : keys) {
    if (takes_turns && nodes[0]->node->data_plane().log().writing()) h.step();
    send(pipeline, {{"SET", key, "1"}});
  }
  for (size_t i = 0; i < 6; ++i) send(other, {{"SET", "{b}large" + std::to_string(i), std::string(900'000, 'x')}});
  h.run_for(kSecond * 3 / 2);
  disk.hangs = true;
  stop(*nodes[0]);
  h.writers.clear();
  start(*nodes[0]);
  wait_until_ready();
  Words found;
  for (const std::string& key : keys) found.push_back(ask(*nodes[0], {"EXISTS", key}));
  CAPTURE(found);
  CHECK(found.front() == ":1\r\n");
  CHECK(std::ranges::is_sorted(found, std::greater()));
}

TEST_CASE("after a split, a command that has not run waits for the earlier ones", "[split-reorders-pipeline]") {
  test::SessionHarness h;
  h.sink.late = true;
  h.session->on_input(test::request({"GET", "a"}) + test::request({"GET", "b"}));
  REQUIRE(h.sink.queue.size() == 2);
  const auto is_taken_back = [&](size_t at, std::string_view key, bool has_moved) {
    const std::array<std::string_view, 2> argv{"GET", key};
    const ReplyTarget target{{ReplyAddress::Kind::kSession, {}, h.session->id(), h.sink.queue[at].where.sequence}};
    return h.session->order().try_take_back(OwnedCommand({find_command("GET"), argv, {}, 2, target}), has_moved);
  };
  CHECK_FALSE(is_taken_back(1, "b", false));
  CHECK_FALSE(is_taken_back(0, "a", true));
  REQUIRE(is_taken_back(1, "b", false));
  h.sink.queue.pop_back();
  h.session->go_on_with_queued();
  REQUIRE(h.sink.queue.size() == 1);
  h.hand_over(0);
  REQUIRE(h.sink.queue.size() == 1);
  h.hand_over(0);
  CHECK(h.take() == "$-1\r\n$-1\r\n");
}

TEST_CASE_METHOD(SpreadKeys, "the order of a connection is CONNECTION or KEY") {
  Session& session = client(*nodes[0]);
  CHECK(ask(session, {"CAIRN.CONSISTENCY", "order", "connection"}) == "+OK\r\n");
  CHECK(ask(session, {"CAIRN.CONSISTENCY", "ORDER"}) == "-ERR the order is CONNECTION or KEY\r\n");
  CHECK(ask(session, {"CAIRN.CONSISTENCY", "ORDER", "slot"}) == "-ERR the order is CONNECTION or KEY\r\n");
}

}  // namespace
}  // namespace cairn::server
