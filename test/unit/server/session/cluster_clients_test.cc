// Clients that go by the slot map: who they are, and what the nodes answer them.
#include "server/session/cluster_client_detector.h"

#include <catch2/catch.hpp>
#include <set>

#include "server/resp/reply_parser.h"
#include "test/support/test_cluster.h"

using namespace cairn;
using namespace cairn::server;
using cairn::test::bulk;
using cairn::test::HarnessNode;
using cairn::test::request;
using cairn::test::TestCluster;

TEST_CASE("a library on a host is known for an hour after it asked for the slot map") {
  ClusterClientDetector clients;
  constexpr Instant kStart = 10 * kSecond;
  CHECK(clients.empty());
  CHECK_FALSE(clients.asked("10.0.0.9", "", kStart, 0));  // without a name nobody can be told apart
  CHECK(clients.empty());
  CHECK(clients.asked("10.0.0.9", "ioredis", kStart, 0));
  CHECK_FALSE(clients.asked("10.0.0.9", "ioredis", kStart + ClusterClientDetector::kTellPause - 1, 0));
  CHECK(clients.asked("10.0.0.9", "ioredis", kStart + ClusterClientDetector::kTellPause, 0));
  const Instant end = kStart + ClusterClientDetector::kTellPause + ClusterClientDetector::kRemembered;
  CHECK(clients.recently_requested_slot_map("10.0.0.9", "ioredis", end - 1));
  CHECK_FALSE(clients.recently_requested_slot_map("10.0.0.9", "ioredis", end));
  CHECK_FALSE(clients.recently_requested_slot_map("10.0.0.8", "ioredis", kStart));
  CHECK_FALSE(clients.recently_requested_slot_map("10.0.0.9", "redis-py", kStart));
  CHECK_FALSE(clients.recently_requested_slot_map("10.0.0.9", "", kStart));

  CHECK(clients.asked("10.0.0.9", "ioredis", end, 0));
  CHECK(clients.asked("10.0.0.9", "ioredis", end, 1));  // another map is told at once
  CHECK(clients.slot_map_version_of("10.0.0.9", "ioredis") == 1);
}

TEST_CASE("of too many hosts the one that asked longest ago is forgotten") {
  ClusterClientDetector clients;
  for (size_t i = 0; i <= ClusterClientDetector::kMax; ++i) clients.asked(std::to_string(i), "lib", i + 1, 0);
  CHECK_FALSE(clients.recently_requested_slot_map("0", "lib", 1));
  CHECK(clients.recently_requested_slot_map("1", "lib", 1));
  CHECK(clients.recently_requested_slot_map(std::to_string(ClusterClientDetector::kMax), "lib", 1));
}

namespace {
constexpr int kKeys = 60;

int64_t number(const std::string& reply) {
  REQUIRE(reply.starts_with(":"));
  return std::stoll(reply.substr(1));
}
void fill(TestCluster& c) {
  Session& writer = c.client(*c.nodes[0]);
  for (int i = 0; i < kKeys; ++i) REQUIRE(c.ask(writer, {"SET", "key:" + std::to_string(i), "v"}) == "+OK\r\n");
}
// Of SCAN or CLUSTERSCAN, until the cursor is 0.
std::vector<std::string> scan(TestCluster& c, Session& session, const std::string& command,
                              const std::vector<std::string>& options = {}) {
  std::vector<std::string> keys;
  std::string cursor = "0";
  do {
    std::vector<std::string> argv{command, cursor};
    argv.insert(argv.end(), options.begin(), options.end());
    const std::string bytes = c.ask(session, argv);
    std::string_view reply = bytes;
    ReplyHead head;
    const auto next = [&] {
      INFO(bytes);
      REQUIRE(read_reply_head(reply, head) == ReplyState::kComplete);
      reply.remove_prefix(head.bytes);
    };
    next();
    next();
    cursor = head.text;
    next();
    for (uint64_t n = head.children; n > 0; --n) {
      next();
      keys.emplace_back(head.text);
    }
    REQUIRE(keys.size() < 10 * kKeys);
  } while (cursor != "0");
  return keys;
}
}  // namespace

TEST_CASE(
    "a cluster client's counts add up over the nodes to the total, and plain clients see the total on each node") {
  TestCluster c;
  fill(c);
  int64_t sum = 0;
  std::vector<std::string> found;
  size_t keys = 0;
  for (HarnessNode* n : c.nodes) {
    // It asks for the map on one connection to one node, and sends its commands on others.
    if (n == c.nodes[0]) {
      Session& asks = c.client(*n, "10.0.0.9:1");
      CHECK(c.ask(asks, {"CLIENT", "SETINFO", "LIB-NAME", "ioredis"}) == "+OK\r\n");
      CHECK(c.ask(asks, {"CLUSTER", "SLOTS"}).starts_with("*"));
      c.h.run_for(10 * kMillisecond);
    }
    Session& sends = c.client(*n, "10.0.0.9:2");
    c.ask(sends, {"CLIENT", "SETINFO", "LIB-NAME", "ioredis"});
    const int64_t here = number(c.ask(sends, {"DBSIZE"}));
    CHECK(here < kKeys);
    sum += here;
    const std::vector<std::string> page = scan(c, sends, "SCAN", {"COUNT", "7"});
    CHECK(page.size() == static_cast<size_t>(here));
    found.insert(found.end(), page.begin(), page.end());
    keys += static_cast<size_t>(std::stoi(c.ask(sends, {"KEYS", "key:*"}).substr(1)));
    for (int i = 0; i < 5; ++i) {
      const std::string key = c.ask(sends, {"RANDOMKEY"});
      CHECK(std::ranges::any_of(page, [&](const std::string& known) { return key == bulk(known); }));
    }
    CHECK(scan(c, sends, "CLUSTERSCAN", {"COUNT", "7"}).size() == kKeys);

    for (const auto& [address, library] : {std::pair{"10.0.0.9:3", "redis-py"}, {"10.0.0.8:1", "ioredis"}}) {
      Session& plain = c.client(*n, address);
      c.ask(plain, {"CLIENT", "SETINFO", "LIB-NAME", library});
      CHECK(number(c.ask(plain, {"DBSIZE"})) == kKeys);
      CHECK(scan(c, plain, "SCAN").size() == kKeys);
      for (int i = 0; i < 10; ++i) CHECK(c.ask(plain, {"GET", "key:" + std::to_string(i)}) == bulk("v"));
    }
  }
  CHECK(sum == kKeys);
  CHECK(keys == kKeys);
  CHECK(std::set<std::string>(found.begin(), found.end()).size() == kKeys);
  CHECK(found.size() == kKeys);
}

TEST_CASE("CLUSTERSCAN goes through the slots of any cursor that Valkey's clients make") {
  TestCluster c;
  fill(c);
  Session& client = c.client(*c.nodes[1]);
  const std::string slot = std::to_string(sharding::key_slot("key:7"));
  CHECK(scan(c, client, "CLUSTERSCAN", {"SLOT", slot}) == std::vector<std::string>{"key:7"});
  CHECK(scan(c, client, "CLUSTERSCAN", {"MATCH", "key:1*", "TYPE", "string"}).size() == 11);
  CHECK(c.ask(client, {"CLUSTERSCAN", "0-{key:7}-0", "COUNT", "1", "SLOT", slot}).ends_with("*1\r\n" + bulk("key:7")));
  for (const auto& bad : {"x", "1", "0-{a}-x", "0-{a}-1", "{a}", "0-{a}"}) {
    CHECK(c.ask(client, {"CLUSTERSCAN", bad}) == "-ERR invalid cursor\r\n");
  }
  CHECK(c.ask(client, {"CLUSTERSCAN", "0", "SLOT", "16384"}) == "-ERR Invalid slot\r\n");
  CHECK(c.ask(client, {"CLUSTERSCAN", "0", "SLOT"}) == "-ERR syntax error\r\n");
}

TEST_CASE("a connection is redirected if its library has asked for an outdated slot map on another connection") {
  test::SessionHarness h;
  h.sink.foreign_from = 0;
  ClusterClientDetector& clients = h.sink.shared.cluster_clients;
  const auto get = [](Session& session) {
    session.on_input(request({"GET", "foo"}));
    return session.output().take();
  };
  SessionOptions options;
  options.peer_address = "10.0.0.9:7";
  const auto connect = [&](uint64_t id) {
    auto session = std::make_unique<Session>(id, h.sink, options);
    session->on_input(request({"CLIENT", "SETINFO", "LIB-NAME", "ioredis"}));
    CHECK(session->output().take() == "+OK\r\n");
    return session;
  };
  h.sink.clock = kSecond;
  const auto early = connect(1), plain = connect(2);
  CHECK(get(*early) == "$-1\r\n");
  clients.asked("10.0.0.9", "ioredis", 2 * kSecond, 0);
  // It knows the map of now and sends the key here all the same: a plain client of the same library, for good.
  CHECK(get(*plain) == "$-1\r\n");
  // It has a newer map than this node, and may be right.
  clients.asked("10.0.0.9", "ioredis", 3 * kSecond, 1);
  CHECK(get(*early) == "$-1\r\n");
  // It has asked a node that lags behind this one.
  clients.set_map(2);
  clients.asked("10.0.0.9", "ioredis", 4 * kSecond, 1);
  CHECK(get(*plain) == "$-1\r\n");
  CHECK(get(*early) == "-MOVED 12182 10.0.0.2:6380\r\n");
}

namespace {
void offer_cluster_port(size_t number, NodeOptions& options) {
  options.cluster_address = "host:" + std::to_string(9379 + number);
}
Session& at_cluster_port(TestCluster& c, HarnessNode& node) { return c.client(node, "10.0.0.9:1", true); }
}  // namespace

TEST_CASE("the port says who is a cluster client, whatever its host and library have done") {
  TestCluster c(offer_cluster_port);
  fill(c);
  int64_t sum = 0;
  for (HarnessNode* n : c.nodes) {
    Session &asks = c.client(*n), &plain = c.client(*n), &sends = at_cluster_port(c, *n);
    for (Session* session : {&asks, &plain}) c.ask(*session, {"CLIENT", "SETINFO", "LIB-NAME", "ioredis"});
    const std::string map = c.ask(asks, {"CLUSTER", "NODES"});
    for (const char* address : {" host:9379@", " host:9380@", " host:9381@"}) CHECK(map.contains(address));
    CHECK(number(c.ask(plain, {"DBSIZE"})) == kKeys);
    c.ask(sends, {"RESET"});
    const int64_t share = number(c.ask(sends, {"DBSIZE"}));
    CHECK(number(c.ask(asks, {"DBSIZE"})) == share);
    int64_t moved = 0;
    for (int i = 0; i < kKeys; ++i) moved += c.ask(sends, {"GET", "key:" + std::to_string(i)}).contains(" host:93");
    CHECK(share + moved == kKeys);
    sum += share;
  }
  CHECK(sum == kKeys);
}

TEST_CASE("with `redirect: always` a node lists only the keys that it serves") {
  TestCluster c([](size_t, NodeOptions& options) { options.redirect = RedirectMode::kAlways; });
  for (int i = 0; i < kKeys; ++i) {
    const std::string key = "key:" + std::to_string(i);
    REQUIRE(c.ask(c.client(c.leader_of(key)), {"SET", key, "v"}) == "+OK\r\n");
  }
  size_t listed = 0;
  for (HarnessNode* n : c.nodes) {
    Session& client = c.client(*n);
    for (const std::string& key : scan(c, client, "SCAN")) {
      CHECK(c.ask(client, {"GET", key}) == bulk("v"));
      ++listed;
    }
  }
  CHECK(listed == kKeys);
}

TEST_CASE("a refused CLUSTER SLOTS does not turn the connection into a cluster client") {
  TestCluster c([](size_t, NodeOptions& options) { options.whole = true; });
  REQUIRE(c.ask(c.client(*c.nodes[0]), {"CONFIG", "SET", "notify-keyspace-events", "KA"}) == "+OK\r\n");
  for (HarnessNode* n : c.nodes) {
    Session& listener = c.client(*n);
    CHECK(c.ask(listener, {"CLUSTER", "SLOTS"}).starts_with("-ERR"));
    CHECK(c.ask(listener, {"CONFIG", "GET", "databases"}) == request({"databases", "16"}));
    c.ask(listener, {"SUBSCRIBE", "__keyspace@0__:k"});
    c.ask(c.client(*n), {"SET", "k", "v"});
    c.h.run_for(10 * kMillisecond);
    CHECK(c.take(listener) == request({"message", "__keyspace@0__:k", "set"}));
  }
}

TEST_CASE("shard subscriptions survive the move of their slot, unless the library follows the slot by itself") {
  constexpr size_t kChannels = 2500;  // more than one turn ends
  TestCluster c(offer_cluster_port);
  HarnessNode& old = c.leader_of("news");
  HarnessNode& next = *c.nodes[&old == c.nodes[0] ? 1 : 0];
  Session &follows = at_cluster_port(c, old), &plain = c.client(old);
  CHECK(c.ask(at_cluster_port(c, next), {"SSUBSCRIBE", "news"}).starts_with("-MOVED "));
  std::vector<std::string> words{"SSUBSCRIBE", "news"};
  Session &stays = at_cluster_port(c, old), &reconnects = at_cluster_port(c, old);
  c.ask(follows, {"CLIENT", "SETINFO", "LIB-NAME", "node-redis"});
  c.ask(follows, {"CLIENT", "SETINFO", "LIB-VER", "6.10.0"});
  c.ask(stays, {"CLIENT", "SETINFO", "LIB-NAME", GENERATE("node-redis", "go-redis(,go1.24)")});
  c.ask(stays, {"CLIENT", "SETINFO", "LIB-VER", "5.12.5"});
  c.ask(reconnects, {"CLIENT", "SETINFO", "LIB-NAME", "ioredis"});
  c.ask(reconnects, {"SSUBSCRIBE", "{news}1"});
  c.ask(stays, words);
  c.ask(plain, words);
  while (words.size() <= kChannels) words.push_back("{news}" + std::to_string(words.size()));
  c.ask(follows, words);

  const RangeId range = old.node->directory().range_map().locate({{}, sharding::key_slot("news")}).value();
  old.node->data_plane().system_rows().submit_to_system_leader(
      {.kind = Request::Kind::kTransfer, .range = range, .node = next.node->identity().node},
      [](std::string_view reply) { CHECK(reply.starts_with('+')); });
  std::string heard;
  REQUIRE(c.h.run_until([&] { return (heard += c.take(follows)).ends_with(":0\r\n"); }));
  CHECK(heard.starts_with("*3\r\n" + bulk("sunsubscribe") + bulk("news") + ":2499\r\n"));
  CHECK(c.ask(c.client(next), {"SPUBLISH", "news", "m"}) == ":2\r\n");
  c.h.run_for(10 * kMillisecond);
  CHECK(c.take(plain) == request({"smessage", "news", "m"}));
  CHECK(c.ask(follows, {"ECHO", "free"}) == bulk("free"));
  CHECK(c.take(stays) == request({"smessage", "news", "m"}));
  CHECK((reconnects.wants_close() && !stays.wants_close()));
  CHECK(c.ask(at_cluster_port(c, next), {"PUBSUB", "SHARDNUMSUB", "news"}).ends_with(":2\r\n"));
  CHECK(c.ask(at_cluster_port(c, old), {"PUBSUB", "SHARDCHANNELS"}) == "*0\r\n");
  CHECK(c.ask(stays, {"SUNSUBSCRIBE", "news"}).ends_with(":0\r\n"));
}

TEST_CASE("in standalone mode only the cluster port shows a cluster") {
  TestCluster c(offer_cluster_port);
  fill(c);
  HarnessNode& node = *c.nodes[0];
  node.node->data_plane().router().hub().settings.mode = config::ClientMode::kStandalone;
  Session &plain = c.client(node), &cluster = at_cluster_port(c, node);
  CHECK(c.ask(plain, {"HELLO"}).contains(bulk("mode") + bulk("standalone")));
  CHECK(c.ask(plain, {"INFO", "server"}).contains("redis_mode:standalone"));
  CHECK(c.ask(plain, {"INFO", "cluster"}).contains("cluster_enabled:0"));
  CHECK(c.ask(plain, {"CONFIG", "GET", "cluster-enabled"}) == request({"cluster-enabled", "no"}));
  for (const char* subcommand : {"NODES", "SLOTS", "SHARDS", "INFO", "FAILOVER"})
    CHECK(c.ask(plain, {"CLUSTER", subcommand}) == "-ERR This instance has cluster support disabled\r\n");
  CHECK(c.ask(plain, {"CLUSTER", "COUNTKEYSINSLOT", "1"}).contains("cluster support disabled"));
  CHECK(c.ask(plain, {"READONLY"}) == "+OK\r\n");
  for (int i = 0; i < kKeys; ++i) CHECK(c.ask(plain, {"SET", "key:" + std::to_string(i), "w"}) == "+OK\r\n");
  CHECK(number(c.ask(plain, {"DBSIZE"})) == kKeys);

  CHECK(c.ask(cluster, {"HELLO"}).contains(bulk("mode") + bulk("cluster")));
  CHECK(c.ask(cluster, {"INFO", "cluster"}).contains("cluster_enabled:1"));
  CHECK(c.ask(cluster, {"CLUSTER", "SLOTS"}).contains(":9380\r\n"));
  CHECK(number(c.ask(cluster, {"DBSIZE"})) < kKeys);
}

TEST_CASE("a library that detects clusters causes one log hint, unless the node is in standalone mode") {
  using Words = std::vector<std::string>;
  const Words greeting =
      GENERATE(Words{"CLIENT", "SETINFO", "LIB-NAME", "rueidis"}, Words{"HELLO", "3", "SETNAME", "web(SE.Redis-v2.6)"});
  TestCluster c(offer_cluster_port);
  HarnessNode& node = *c.nodes[0];
  SessionHub& hub = node.node->data_plane().router().hub();
  int hints = 0;
  hub.cluster_clients.log_hint = [&hints](std::string_view) { ++hints; };
  c.ask(c.client(node), {"CLIENT", "SETINFO", "LIB-NAME", "redis-py"});
  c.ask(at_cluster_port(c, node), greeting);
  hub.settings.mode = config::ClientMode::kStandalone;
  c.ask(c.client(node), greeting);
  CHECK(hints == 0);
  hub.settings.mode = config::ClientMode::kAuto;
  c.ask(c.client(node), greeting);
  c.ask(c.client(node), greeting);
  CHECK(hints == 1);
}
