// MGET and EXISTS across ranges read one moment without taking locks.
#include <catch2/catch.hpp>

#include "server/cluster/backups/backup_catalog.h"
#include "server/coordination/shared/system_row_store.h"
#include "server/coordination/transactions/transaction_coordinator.h"
#include "server/coordination/transactions/transaction_step_sender.h"
#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

// The keyspace has six ranges, two on each node. `key_on[i]` is a key that node i leads.
struct LeadersOnAllNodes : test::QuietRange {
  static constexpr Duration kOneWay = 5 * kMillisecond;

  explicit LeadersOnAllNodes(Sharding sharding = Sharding::kHash,
                             consensus::Protocol protocol = consensus::Protocol::kRaft, bool leases = true)
      : QuietRange([leases](size_t /*node*/, NodeOptions& options) {
          options.balance = false;
          options.failures.lease_reads = leases;
          options.store.block_cache_bytes = 16U << 10U;
          options.store.hot_row_bytes = 0;
        }) {
    const KeyspaceRecord record{.strategy = {},
                                .name = "spread",
                                .number = 20,
                                .sharding = sharding,
                                .ranges = 6,
                                .replication = {.protocol = protocol}};
    order({.kind = Request::Kind::kCreateKeyspace, .text = record.encode()});
    wait(3 * kSecond);
    keyspace = nodes[0]->node->directory().keyspace_named("spread").value();
    place_leaders([](size_t range_number) { return range_number % 3; });
    for (size_t node = 0; node < key_on.size(); ++node) {
      for (int i = 0; key_on.at(node).empty(); ++i) {
        if (replica_of(node, name(i)).leads()) key_on.at(node) = name(i);
      }
    }
  }
  // Without the timer, the clock could jump past the end.
  void wait(Duration time) {
    (void)h.machine.loop.run_after(time, [] {});
    h.run_for(time);
  }
  // The event makes the node send its frames before any time passes.
  void send(Session& session, const Commands& commands) {
    QuietRange::send(session, commands);
    h.machine.loop.post([] {});
  }
  static std::string name(int key) { return "{" + std::to_string(key) + "}key"; }
  TransactionStepSender sender() const {
    return nodes[0]->node->data_plane().transactions().make_step_sender(keyspace);
  }
  Replica& replica_of(size_t node, const std::string& key) const {
    return *nodes.at(node)->node->replicas().at(sender().range_of(key).value_or(kAnyRange));
  }
  void place_leaders(const std::function<size_t(size_t)>& node_of_range) {
    size_t number = 0;
    const auto spans = nodes[0]->node->directory().range_map().spans(keyspace);
    for (const auto& span : std::vector(spans.begin(), spans.end())) {  // The map changes meanwhile.
      Node& heir = *nodes.at(node_of_range(number++))->node;
      order({.kind = Request::Kind::kTransfer, .range = span.range, .node = heir.identity().node});
      REQUIRE(h.run_until([&] { return heir.replicas().at(span.range)->leads(); }));
    }
    wait(200 * kMillisecond);
  }
  Session& connect(size_t node) {
    Session& session = client(*nodes.at(node));
    REQUIRE(ask(session, {"SELECT", "20"}) == "+OK\r\n");
    return session;
  }
  // For kLockLease, a reader that takes locks has to wait for this key.
  void lock_without_preparing(const std::string& key) {
    bool is_locked = false;
    const std::array<std::string_view, 1> keys{key};
    sender().send(kLockStep, key, {"\x01held", {}, RowRequest{LockMode::kExclusive}.encode(), keys},
                  [&](std::string_view reply) { is_locked = RowAnswer::decode(reply).has_value(); });
    REQUIRE(h.run_until([&] { return is_locked; }));
  }
  // Stores a value of 200 bytes under each key. Returns an MGET of them and of a missing key, with its reply.
  std::pair<Words, std::string> store(int keys) {
    Words mset{"MSET"}, mget{"MGET", "missing"};
    std::string reply = "*" + std::to_string(keys + 1) + "\r\n$-1\r\n";
    for (int i = 0; i < keys; ++i) {
      const std::string value = std::to_string(i) + std::string(200, 'v');
      mset.insert(mset.end(), {name(i), value});
      mget.push_back(name(i));
      reply += test::bulk(value);
    }
    REQUIRE(last_reply(connect(0), {mset}) == "+OK\r\n");
    wait(200 * kMillisecond);
    return {mget, reply};
  }
  Words on_all_nodes(const std::string& command, const std::string& value = "") const {
    Words words{command};
    for (const std::string& key : key_on) {
      words.push_back(key);
      if (!value.empty()) words.push_back(value);
    }
    return words;
  }
  static std::string thrice(const std::string& element) { return "*3\r\n" + element + element + element; }
  std::string prompt_reply(Session& session, const Words& words) {
    send(session, {words});
    return replies(session, 1, 200 * kMillisecond)[0];
  }
  uint64_t sum(const std::function<uint64_t(const DataPlaneMetrics&)>& of_node) const {
    uint64_t total = 0;
    for (test::HarnessNode* node : nodes) total += of_node(node->node->data_plane().counters());
    return total;
  }
  uint64_t retries(size_t node) const {
    return nodes.at(node)->node->data_plane().counters().transactions.retries.get();
  }

  KeyspaceId keyspace;
  std::array<std::string, 3> key_on;
};

TEST_CASE("MGET and EXISTS of many keys need no locks, with any protocol and sharding, and without leases") {
  using consensus::Protocol;
  const auto [sharding, protocol, leases] = GENERATE(table<Sharding, Protocol, bool>({
      {Sharding::kHash, Protocol::kRaft, false},
      {Sharding::kHash, Protocol::kMultiPaxos, true},
      {Sharding::kCompound, Protocol::kZab, true},
  }));
  LeadersOnAllNodes c(sharding, protocol, leases);
  auto [words, expected] = c.store(300);
  const auto hits = [](const DataPlaneMetrics& node) { return node.replica.lookups.hits.get(); };
  const auto misses = [](const DataPlaneMetrics& node) { return node.replica.lookups.misses.get(); };
  const uint64_t hits_before = c.sum(hits), misses_before = c.sum(misses);
  auto exists = words;
  exists.front() = "EXISTS";
  Session& session = c.connect(1);
  c.send(session, {exists, words, exists});
  CHECK(c.replies(session, 3) == std::vector<std::string>{":300\r\n", expected, ":300\r\n"});
  CHECK(c.sum(hits) == hits_before + 900);
  CHECK(c.sum(misses) == misses_before + 3);
  c.lock_without_preparing(c.key_on[2]);
  for (size_t node = 0; node < 3; ++node) CHECK(c.prompt_reply(c.connect(node), words) == expected);
}

TEST_CASE_METHOD(LeadersOnAllNodes, "MGET takes one round trip if one other node leads all ranges") {
  place_leaders([](size_t /*range_number*/) { return 2; });
  const auto [mget, expected] = store(20);
  Session& session = connect(0);
  h.frame_delay = kOneWay;
  const Instant began = h.machine.clock.now();
  CHECK(prompt_reply(session, mget) == expected);
  CHECK(h.machine.clock.now() - began == 2 * kOneWay);
}

TEST_CASE("MGET sees all of a transaction or nothing, whenever that commits") {
  LeadersOnAllNodes c(GENERATE(Sharding::kHash, Sharding::kCompound));
  Session &reader = c.connect(0), &writer = c.connect(1);
  REQUIRE(c.ask(writer, c.on_all_nodes("MSET", "0")) == "+OK\r\n");
  c.h.frame_delay = c.kOneWay;
  for (int moment = 0; moment < 25; ++moment) {
    CAPTURE(moment);
    c.wait(kSecond);
    c.send(writer, {c.on_all_nodes("MSET", std::to_string(moment + 1))});
    c.wait(static_cast<Duration>(moment) * 2 * kMillisecond);
    CHECK_THAT(c.prompt_reply(reader, c.on_all_nodes("MGET")),
               Catch::Equals(c.thrice(test::bulk(std::to_string(moment)))) ||
                   Catch::Equals(c.thrice(test::bulk(std::to_string(moment + 1)))));
    REQUIRE(c.replies(writer, 1)[0] == "+OK\r\n");
  }
  CHECK(c.retries(0) > 0);
}

TEST_CASE("MGET begins again if a key has changed and changed back before the last node has read") {
  LeadersOnAllNodes c(GENERATE(Sharding::kHash, Sharding::kCompound));
  Session &reader = c.connect(0), &near = c.connect(0), &far = c.connect(2);
  const std::string &first = c.key_on[0], &last = c.key_on[2];
  REQUIRE(c.ask(near, {"MSET", first, "rest", last, "rest"}) == "+OK\r\n");
  c.wait(kSecond);
  c.h.distances[c.nodes[2]->options.addresses.peer] = 20 * kMillisecond;
  c.send(reader, {{"MGET", first, last}});
  // `last` is busy only while `first` is.
  REQUIRE(c.ask(near, {"SET", first, "busy"}) == "+OK\r\n");
  c.send(far, {{"SET", last, "busy"}});
  c.wait(25 * kMillisecond);
  c.send(far, {{"SET", last, "rest"}});
  c.wait(kMillisecond);
  REQUIRE(c.ask(near, {"SET", first, "rest"}) == "+OK\r\n");
  CHECK(c.replies(reader, 1)[0] == "*2\r\n" + test::bulk("rest") + test::bulk("rest"));
  CHECK(c.retries(0) == 1);
}

TEST_CASE_METHOD(LeadersOnAllNodes, "MGET of a key that is written constantly still completes without locks") {
  const size_t hot_node = GENERATE(0U, 1U, 2U);
  Session &reader = connect(0), &writer = connect(hot_node);
  Words mget = on_all_nodes("MGET");
  mget.emplace_back("held");
  h.frame_delay = kOneWay;
  lock_without_preparing("held");
  for (int round = 0; round < 10; ++round) {
    send(reader, {mget});
    std::string reply;
    for (int waited_ms = 0; waited_ms < 150 && reply.empty(); ++waited_ms) {
      send(writer, {{"INCR", key_on.at(hot_node)}});
      wait(kMillisecond);
      (void)take(writer);
      reply = take(reader);
    }
    REQUIRE_THAT(reply, Catch::StartsWith("*4\r\n"));
  }
  CHECK(retries(0) <= 1);
}

TEST_CASE_METHOD(LeadersOnAllNodes, "MGET does not answer with a write that never commits") {
  Session &reader = connect(1), &writer = connect(1);
  place_leaders([](size_t /*range_number*/) { return 1; });
  REQUIRE(ask(writer, on_all_nodes("MSET", "old")) == "+OK\r\n");
  wait(200 * kMillisecond);
  cut_off(*nodes[1]);
  send(writer, {{"SET", key_on[0], "lost"}});
  send(reader, {on_all_nodes("MGET")});
  CHECK_THAT(replies(reader, 1, 60 * kSecond)[0], Catch::StartsWith("-CLUSTERDOWN"));
}

TEST_CASE_METHOD(LeadersOnAllNodes, "MGET fetches cold keys without locks, and shows a write that comes meanwhile") {
  auto [mget, expected] = store(1000);
  for (test::HarnessNode* node : nodes) {
    for (const auto& span : node->node->directory().range_map().spans(keyspace))
      node->node->replicas().at(span.range)->tablet().flush();
  }
  wait(kSecond);
  h.fs.set_cold(true);
  Session& reader = connect(0);
  lock_without_preparing(key_on[1]);
  const auto fetches = [](const DataPlaneMetrics& node) { return node.replica.row_fetches.get(); };
  const uint64_t fetches_before = sum(fetches);
  h.background_hangs = true;
  send(reader, {mget});
  wait(20 * kMillisecond);
  REQUIRE(take(reader).empty());
  REQUIRE(sum(fetches) > fetches_before);
  REQUIRE(ask(connect(0), {"SET", name(999), "999" + std::string(199, 'v') + "!"}) == "+OK\r\n");
  expected[expected.size() - 3] = '!';
  h.background_hangs = false;
  CHECK(replies(reader, 1, 200 * kMillisecond)[0] == expected);
}

TEST_CASE_METHOD(LeadersOnAllNodes, "keys with one expiry vanish together from an MGET that is under way") {
  Session& session = connect(0);
  h.frame_delay = kOneWay;
  const auto wall_ms = [&] { return h.machine.clock.wall_ms(); };
  std::set<std::string> seen;
  for (uint64_t early_ms = 0; early_ms < 48; early_ms += 4) {
    const uint64_t due_ms = wall_ms() + 300;
    for (const std::string& key : key_on)
      REQUIRE(ask(session, {"SET", key, "v", "PXAT", std::to_string(due_ms)}) == "+OK\r\n");
    wait((due_ms - early_ms - wall_ms()) * kMillisecond);
    seen.insert(ask(session, on_all_nodes("MGET")));
  }
  CHECK(seen == std::set{thrice("$-1\r\n"), thrice(test::bulk("v"))});
}

TEST_CASE_METHOD(LeadersOnAllNodes, "MGET shows keys until they expire, also while a restore fences the keyspace") {
  Session& session = connect(0);
  const uint64_t due_ms = h.machine.clock.wall_ms() + 5000;
  for (const std::string& key : key_on)
    REQUIRE(ask(session, {"SET", key, "v", "PXAT", std::to_string(due_ms)}) == "+OK\r\n");
  BackupCatalog catalog;
  catalog.job = {.serial = 1, .order = {.kind = BackupOrder::Kind::kRestore, .replace = true}};
  catalog.job->fence_databases_and_begin_copy({20});
  nodes[0]->node->data_plane().system_rows().change(
      ClusterWideValues::Name::kBackups,
      [&](std::string_view /*row*/) { return Result<std::string>(catalog.encode()); },
      [](std::string_view /*reply*/) {});
  wait((due_ms - 200 - h.machine.clock.wall_ms()) * kMillisecond);
  REQUIRE_THAT(ask(session, {"SET", key_on[0], "w"}), Catch::StartsWith("-READONLY"));
  CHECK(ask(session, on_all_nodes("MGET")) == thrice(test::bulk("v")));
  wait(300 * kMillisecond);
  CHECK(ask(session, on_all_nodes("MGET")) == thrice("$-1\r\n"));
}

TEST_CASE_METHOD(LeadersOnAllNodes, "with keyspace notifications, MGET takes locks only to publish a miss") {
  Session &session = connect(0), &subscriber = client(*nodes[1]);
  REQUIRE(ask(subscriber, {"CONFIG", "SET", "notify-keyspace-events", "Em"}) == "+OK\r\n");
  REQUIRE_FALSE(ask(subscriber, {"PSUBSCRIBE", "__keyevent*"}).empty());
  REQUIRE(ask(session, on_all_nodes("MSET", "v")) == "+OK\r\n");
  wait(kSecond);
  CHECK(ask(session, {"EXISTS", key_on[0], key_on[1], "missing"}) == ":2\r\n");
  const Words messages = replies(subscriber, 2, kSecond);
  CHECK_THAT(messages[0], Catch::Contains("keymiss") && Catch::Contains("missing"));
  CHECK(messages[1].empty());
  lock_without_preparing(key_on[1]);
  CHECK(prompt_reply(session, on_all_nodes("MGET")) == thrice(test::bulk("v")));
}

TEST_CASE_METHOD(LeadersOnAllNodes, "MGET goes on at the next leader when a node is lost in the middle of it") {
  Session& session = connect(0);
  REQUIRE(ask(session, on_all_nodes("MSET", "v")) == "+OK\r\n");
  wait(kSecond);
  h.frame_delay = kOneWay;
  send(session, {on_all_nodes("MGET")});
  wait(GENERATE(1U, 7U, 17U) * kMillisecond);
  cut_off(*nodes[1]);
  CHECK(replies(session, 1)[0] == thrice(test::bulk("v")));
}

// Otherwise an MGET could show the new key without the script's write, although the script has not seen that key.
TEST_CASE_METHOD(LeadersOnAllNodes, "no key appears in a range that a script has listed before the script commits") {
  Session &script = connect(0), &writer = connect(1);
  const std::string created = key_on[1] + "-new";
  const Replica& listed = replica_of(1, key_on[1]);
  const LogIndex before = listed.core().last_index();
  send(script, {{"EVAL", "return redis.call('SET', KEYS[1], #redis.call('KEYS', '*'))", "1", key_on[0]}});
  REQUIRE(h.run_until([&] { return listed.core().last_index() > before; }));
  cut_one_way(*nodes[1], *nodes[0]);  // The coordinator does not hear that the intent is stored.
  if (GENERATE(false, true)) {        // The next leader knows the intent only from its row.
    cut_one_way(*nodes[2], *nodes[0]);
    wait(10 * kMillisecond);
    replica_of(1, key_on[1]).step(consensus::Transfer{nodes[2]->node->identity().node});
    REQUIRE(h.run_until([&] { return replica_of(2, key_on[1]).leads(); }));
  }
  CHECK(prompt_reply(writer, {"GET", created}) == "$-1\r\n");
  send(writer, {{"SET", created, "v"}});
  wait(50 * kMillisecond);
  CHECK(take(writer).empty());
  stop(*nodes[0]);
  CHECK(receive(writer) == "+OK\r\n");
  CHECK(ask(writer, {"GET", key_on[0]}) == "$-1\r\n");
}

}  // namespace
}  // namespace cairn::server
