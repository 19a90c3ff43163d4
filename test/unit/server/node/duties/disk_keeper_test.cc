// Whole nodes on small disks that stay full, until clients delete keys.
#include "server/node/duties/disk_keeper.h"

#include <catch2/catch.hpp>

#include "server/cluster/wire/requests.h"
#include "server/replica/replica.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/store_impl.h"
#include "storage/tablet/store_space.h"
#include "storage/tablet/tablet_impl.h"
#include "storage/tablet/tablet_store.h"
#include "test/support/test_cluster.h"

namespace cairn::test {
namespace {

// A base class, so that the volumes outlive the nodes.
struct Volumes {
  std::vector<storage::MemoryFileSystem> volumes;
};

class SmallDisks : Volumes, public TestCluster {
 public:
  static constexpr uint64_t kVolume = 4U << 20;

  explicit SmallDisks(uint32_t count, const std::function<void(server::NodeOptions&)>& change = nullptr)
      : Volumes{std::vector<storage::MemoryFileSystem>(count)}, TestCluster({.nodes = 0, .founders = count}) {
    for (storage::MemoryFileSystem& volume : volumes) {
      volume.set_capacity(kVolume);
      add_node([&](server::NodeOptions& o) {
        o.ranges = 4;
        o.rebalancing = sharding::Rebalancing::kFixed;
        o.reserve_bytes = o.volume_bytes = kVolume;
        o.log = {.first_segment_bytes = 64U << 10, .segment_bytes = 64U << 10, .batch_bytes_max = 32U << 10};
        o.log_budget_bytes = kVolume / 16;
        o.store.memtable_bytes = o.store.memtable_budget_bytes = kVolume / 32;
        o.store.compaction.ics.table_bytes_max = kVolume / 128;
        o.store.compaction.space.reserve_bytes = kVolume / 8;
        o.store.compression = storage::Compression::kNone;
        if (change) change(o);
        h.disks[o.data_dir] = &volume;
      });
    }
    wait_until_ready();
  }

  server::Node& node(size_t number) { return *nodes.at(number)->node; }
  storage::MemoryFileSystem& disk(size_t number) { return volumes[number]; }
  std::string ask(const Words& command, size_t number = 0) { return TestCluster::ask(*nodes.at(number), command); }

  // The client of the first node goes on in a new keyspace of this protocol.
  void select_keyspace(consensus::Protocol protocol, uint32_t ranges = 4, uint32_t write_quorum = 0) {
    server::KeyspaceRecord record;
    record.name = "other";
    record.number = 1;
    record.ranges = ranges;
    record.replication = {.protocol = protocol, .write_quorum = write_quorum};
    node(0).admin().submit_operator_request({.kind = server::Request::Kind::kCreateKeyspace, .text = record.encode()},
                                            false,
                                            [](const std::string& reply) { REQUIRE_FALSE(reply.starts_with('-')); });
    h.run_for(5 * kSecond);
    REQUIRE(ask({"SELECT", "1"}) == "+OK\r\n");
  }

  // Writes until the cluster has refused for some seconds. Returns the number of keys.
  size_t fill() {
    // Without a leader, the first replica may still have room for a write that the others refuse.
    const auto is_refusal = [](const std::string& reply) {
      return reply.starts_with("-MISCONF") || reply.contains("too few replicas of the key");
    };
    for (size_t keys = 0;; ++keys) {
      const auto write = [&] { return ask({"SET", key(keys), value()}); };
      std::string reply = write();
      for (int tries = 0; tries < 10 && is_refusal(reply); ++tries, reply = write()) h.run_for(kSecond);
      if (is_refusal(reply)) return keys;
      REQUIRE(reply == "+OK\r\n");
      if (keys % 20 == 0) h.run_for(50 * kMillisecond);
    }
  }

  void write_keys(size_t count) {
    for (size_t number = 0; number < count; ++number) {
      REQUIRE(ask({"SET", key(number), value()}) == "+OK\r\n");
      if (number % 20 == 0) h.run_for(50 * kMillisecond);
    }
  }

  // The disk shrinks and a client writes, until the node has stayed full for some seconds and leads nothing.
  void make_full(size_t number) {
    const auto leads = [](const auto& entry) { return entry.first != server::kSystemRange && entry.second->leads(); };
    for (size_t full_rounds = 0, added = 0; full_rounds < 50; h.run_for(100 * kMillisecond)) {
      if (node(number).has_room()) {
        disk(number).set_capacity(disk(number).used_bytes());
        ask({"SET", "added:" + std::to_string(added++), value()});
      }
      full_rounds =
          node(number).has_room() || std::ranges::any_of(node(number).replicas(), leads) ? 0 : full_rounds + 1;
    }
  }

  // The process dies, and another program takes every free byte before the start.
  void restart_without_space(size_t number) {
    stop(*nodes.at(number));
    h.machine.settle();
    disk(number).set_capacity(disk(number).used_bytes());
    start(*nodes.at(number));
  }

  bool takes_writes_within(Duration time) {
    for (Duration waited = 0; waited < time; waited += kSecond) {
      if (ask({"SET", "probe", "1"}) == "+OK\r\n") return true;
      h.run_for(kSecond);
    }
    return false;
  }

  bool all_say(std::string_view name) {
    return std::ranges::all_of(h.nodes, [&](const auto& entry) {
      return std::ranges::count(entry.second.node->health().summary().messages, name, &server::HealthMessage::name) > 0;
    });
  }
  bool any_says(std::string_view name) {
    return std::ranges::any_of(h.nodes, [&](const auto& entry) {
      return std::ranges::count(entry.second.node->health().summary().messages, name, &server::HealthMessage::name) > 0;
    });
  }
  bool has_given_up(size_t number) {
    return std::ranges::any_of(node(number).replicas(),
                               [](const auto& entry) { return entry.second->core().damaged(); });
  }
  bool has_caught_up(size_t number) {
    return !has_given_up(number) && std::ranges::all_of(node(number).replicas(), [&](const auto& entry) {
      return entry.second->applied() >= node(0).replicas().at(entry.first)->applied();
    });
  }
  bool is_well() {
    return std::ranges::all_of(
        h.nodes, [](const auto& entry) { return entry.second.node->health().summary().messages.empty(); });
  }

  static std::string key(size_t number) { return "key:" + std::to_string(number); }
  static std::string value() { return std::string(2000, 'v'); }
};

}  // namespace

TEST_CASE("full disks serve reads and deletions, and take writes again when half of the keys are gone") {
  const uint32_t nodes = GENERATE(1U, 3U);
  SmallDisks c(nodes);
  for (int round = 0; round < 2; ++round) {
    const size_t keys = c.fill();
    CHECK(keys * SmallDisks::value().size() > SmallDisks::kVolume * 6 / 10);
    CHECK(c.all_say("disk_full"));
    for (size_t key = 0; key < keys; key += 2) REQUIRE(c.ask({"DEL", SmallDisks::key(key)}) == ":1\r\n");
    REQUIRE(c.takes_writes_within(30 * kSecond));
    CHECK(c.h.run_until([&] { return c.is_well(); }, 90 * kSecond));
    for (size_t key = 1; key < keys; key += 2) REQUIRE(c.ask({"STRLEN", SmallDisks::key(key)}) == ":2000\r\n");
  }
}

TEST_CASE("a burst of deletions that is larger than the reserve does not block the log of a full disk") {
  SmallDisks c(1, [](server::NodeOptions& o) {
    o.ranges = 1;
    o.store.compaction.ics.table_bytes_max = o.store.memtable_bytes;
  });
  TestCluster::Commands burst;
  for (size_t key = 0; key < 500; ++key) {
    const std::string name = SmallDisks::key(key) + std::string(1000, 'k');
    REQUIRE(c.ask({"SET", name, "1"}) == "+OK\r\n");
    burst.push_back({"DEL", name});
  }
  c.fill();
  server::Session& client = *c.nodes[0]->session;
  TestCluster::send(client, burst);
  for (const std::string& reply : c.replies(client, burst.size(), 60 * kSecond)) REQUIRE(reply == ":1\r\n");
}

TEST_CASE("a burst of writes that is larger than the free space is refused in time, and deletions still work") {
  const uint32_t ranges = GENERATE(1U, 16U);
  const auto [nodes, value_bytes] = GENERATE(
      table<uint32_t, size_t>({{1, 2000}, {1, 50'000}, {1, 2'000'000}, {3, 2000}, {3, 50'000}, {3, 2'000'000}}));
  CAPTURE(nodes, ranges, value_bytes);
  SmallDisks c(nodes, [&](server::NodeOptions& o) { o.ranges = ranges; });
  constexpr size_t kStored = 1200;
  c.write_keys(kStored);
  TestCluster::Commands burst;
  while (burst.size() * value_bytes < 2'000'000)
    burst.push_back({"SET", SmallDisks::key(kStored + burst.size()), std::string(value_bytes, 'v')});
  server::Session& client = *c.nodes[0]->session;
  TestCluster::send(client, burst);
  const TestCluster::Words replies = c.replies(client, burst.size(), 60 * kSecond);
  for (size_t i = 0; i < burst.size(); ++i) {
    CAPTURE(i, replies[i]);
    const bool is_stored = replies[i] == "+OK\r\n";
    REQUIRE((is_stored || replies[i].starts_with("-MISCONF")));
    REQUIRE(c.ask({"DEL", SmallDisks::key(kStored + i)}) == (is_stored ? ":1\r\n" : ":0\r\n"));
  }
  CHECK(c.takes_writes_within(30 * kSecond));
}

TEST_CASE("deletions go on after their reserve is spent, also after a burst of writes over many ranges") {
  const uint32_t nodes = GENERATE(1U, 3U), ranges = GENERATE(1U, 16U);
  const size_t value_bytes = GENERATE(2000U, 50'000U);
  CAPTURE(nodes, ranges, value_bytes);
  SmallDisks c(nodes, [&](server::NodeOptions& o) { o.ranges = ranges; });
  TestCluster::Commands writes, deletions;
  for (size_t key = 0; key < 300; ++key) {
    const std::string name = SmallDisks::key(key) + std::string(1000, 'k');
    REQUIRE(c.ask({"SET", name, "1"}) == "+OK\r\n");
    deletions.push_back({"DEL", name});
  }
  while (writes.size() * value_bytes < SmallDisks::kVolume) {
    writes.push_back({"SET", SmallDisks::key(writes.size()), std::string(value_bytes, 'v')});
    deletions.push_back({"DEL", writes.back()[1]});
  }
  server::Session& client = *c.nodes[0]->session;
  TestCluster::send(client, writes);
  for (const std::string& reply : c.replies(client, writes.size(), 60 * kSecond))
    REQUIRE_THAT(reply, Catch::StartsWith("+OK") || Catch::StartsWith("-MISCONF"));
  TestCluster::send(client, deletions);
  for (const std::string& reply : c.replies(client, deletions.size(), 60 * kSecond))
    REQUIRE_THAT(reply, Catch::StartsWith(":"));
  CHECK(c.takes_writes_within(30 * kSecond));
}

TEST_CASE("a transaction is refused if it is too large for any follower that has space left") {
  const auto protocol =
      GENERATE(consensus::Protocol::kRaft, consensus::Protocol::kZab, consensus::Protocol::kMultiPaxos);
  const size_t small_disks = GENERATE(1U, 2U);
  CAPTURE(protocol, small_disks);
  SmallDisks c(3, [](server::NodeOptions& o) { o.log_budget_bytes = 100 * SmallDisks::kVolume; });
  c.select_keyspace(protocol, 1);
  const RangeId range = c.node(0).replicas().rbegin()->first;
  const auto leader = static_cast<size_t>(std::ranges::find(c.nodes, c.find_leader(range)) - c.nodes.begin());
  for (size_t i = 0; i < 3 - small_disks; ++i) c.disk((leader + i) % 3).set_capacity(100 * SmallDisks::kVolume);
  c.h.run_for(kSecond);
  constexpr size_t kKeys = 400;
  TestCluster::Commands exec{{"MULTI"}};
  for (size_t key = 0; key < kKeys; ++key) exec.push_back({"SET", SmallDisks::key(key), std::string(8000, 'v')});
  exec.push_back({"EXEC"});
  server::Session& client = *c.nodes[0]->session;
  TestCluster::send(client, exec);
  CHECK_THAT(c.replies(client, exec.size(), 60 * kSecond).back(), Catch::StartsWith("-MISCONF"));

  for (size_t key = 0; key < kKeys; ++key) REQUIRE(c.ask({"DEL", SmallDisks::key(key)}) == ":0\r\n");
  REQUIRE(c.h.run_until([&] { return c.has_caught_up((leader + 2) % 3) && c.is_well(); }, 90 * kSecond));
  CHECK(c.ask({"SET", "probe", "1"}) == "+OK\r\n");
}

TEST_CASE("a full disk refuses to rename a large value, also in a transaction") {
  SmallDisks c(1);
  for (int field = 0; field < 100; ++field)
    REQUIRE(c.ask({"HSET", "{a}large", std::to_string(field), std::string(1000, 'v')}) == ":1\r\n");
  REQUIRE(c.ask({"SET", "{a}small", "1"}) == "+OK\r\n");
  c.fill();
  CHECK_THAT(c.ask({"RENAME", "{a}large", "{a}new"}), Catch::StartsWith("-MISCONF"));
  server::Session& client = *c.nodes[0]->session;
  TestCluster::send(client, {{"MULTI"}, {"RENAME", "{a}large", "{a}new"}, {"EXEC"}});
  CHECK_THAT(c.replies(client, 3, 60 * kSecond).back(), Catch::Contains("MISCONF"));
  CHECK(c.ask({"RENAME", "{a}small", "{a}new"}) == "+OK\r\n");
}

TEST_CASE("dropping an index frees space on a full disk") {
  SmallDisks c(1);
  REQUIRE(c.ask({"FT.CREATE", "i", "PREFIX", "1", "doc:", "SCHEMA", "t", "TAG"}) == "+OK\r\n");
  std::string tags;
  for (int tag = 0; tag < 50; ++tag) tags += std::to_string(tag) + ",";
  for (int doc = 0; doc < 500; ++doc) REQUIRE(c.ask({"HSET", "doc:" + std::to_string(doc), "t", tags}) == ":1\r\n");
  c.fill();
  REQUIRE(c.ask({"FT.DROPINDEX", "i"}) == "+OK\r\n");
  CHECK(c.takes_writes_within(30 * kSecond));
}

TEST_CASE("a leaderless keyspace on full disks takes writes again after deletions") {
  const uint32_t nodes = GENERATE(1U, 3U);
  SmallDisks c(nodes);
  c.select_keyspace(consensus::Protocol::kQuorum);
  const size_t keys = c.fill();
  for (size_t key = 0; key < keys; key += 2) REQUIRE(c.ask({"DEL", SmallDisks::key(key)}) == ":1\r\n");
  REQUIRE(c.takes_writes_within(30 * kSecond));
  for (size_t key = 1; key < keys; key += 2) REQUIRE(c.ask({"STRLEN", SmallDisks::key(key)}) == ":2000\r\n");
}

TEST_CASE("a node starts again and again without a free byte") {
  SmallDisks c(1);
  const size_t keys = c.fill();
  for (size_t start = 0; start < 10; ++start) {
    c.restart_without_space(0);
    c.wait_until_ready();
    CHECK(c.ask({"DEL", SmallDisks::key(start)}) == ":1\r\n");
    CHECK(c.ask({"STRLEN", SmallDisks::key(keys - 1)}) == ":2000\r\n");
    c.h.run_for(kSecond);
  }
}

TEST_CASE("when another program takes a compaction's space, the reserve gives up only what a flush needs") {
  constexpr uint64_t kFlushBytes = 10'000;
  SmallDisks c(1);
  c.write_keys(100);
  c.h.run_for(kSecond);
  const auto& env = dynamic_cast<storage::StoreImpl&>(c.node(0).data_plane().store()).env();
  const auto reserve = [&] { return c.disk(0).status("one/RESERVE")->bytes; };
  const auto compaction = env.claim(SmallDisks::kVolume / 4, storage::DiskUse::kCompaction);
  REQUIRE(compaction);
  c.disk(0).set_capacity(c.disk(0).used_bytes());
  const uint64_t before = reserve();

  const auto flush = env.claim(kFlushBytes, storage::DiskUse::kOwed);
  CHECK(*c.disk(0).free_bytes("one") >= kFlushBytes);
  CHECK(reserve() >= before - 2 * kFlushBytes);
  CHECK(env.on_no_space());
  CHECK(reserve() >= before / 2);
}

TEST_CASE("a node starts at a new address although the disk has no space to record it") {
  TestCluster c({.nodes = 1});
  HarnessNode& node = *c.nodes[0];
  REQUIRE(c.ask(node, {"SET", "k", "v"}) == "+OK\r\n");
  c.stop(node);
  server::NodeOptions options = node.options;
  options.addresses.peer = "moved:7379";
  HarnessNode& moved = c.h.start(options);
  size_t refused = 0;
  c.disk_of(node).set_policy({.fail = [&](storage::FileOp op, const std::string& path) -> std::optional<Error> {
    if (op != storage::FileOp::kWrite || !path.contains("IDENTITY")) return std::nullopt;
    ++refused;
    return Error{ErrorCode::kNoSpace, path};
  }});
  c.wait([&] { return moved.node->ready(nullptr); }, "the node");
  CHECK(refused > 0);
  CHECK(c.ask(moved, {"GET", "k"}) == "$1\r\nv\r\n");
  c.repair_disk(node);
}

TEST_CASE("a snapshot whose installation finds no space waits for some, and its node keeps running") {
  TestCluster c;
  const RangeId range = c.range_of("k");
  HarnessNode& leader = *c.find_leader(range);
  HarnessNode& follower = *c.nodes[&leader == c.nodes.front() ? 1 : 0];
  REQUIRE(c.ask(leader, {"SET", "k", "v"}) == "+OK\r\n");
  c.h.run_for(kSecond);
  c.fill_disk(follower, "MANIFEST");
  const auto replica = [&]() -> server::Replica& { return *follower.node->replicas().at(range); };
  dynamic_cast<storage::TabletImpl&>(replica().tablet()).report_corruption({ErrorCode::kCorruption, "for the test"});
  c.wait([&] { return replica().applier().changes_tablet(); }, "the installation");
  c.h.run_for(90 * kSecond);
  REQUIRE(replica().core().damaged());
  CHECK(c.ask(follower, {"SET", "k", "w"}) == "+OK\r\n");

  c.repair_disk(follower);
  const server::Replica& leading = *c.find_leader(range)->node->replicas().at(range);
  c.wait([&] { return !replica().core().damaged() && replica().applied() >= leading.applied(); }, "the repair");
}

TEST_CASE("a budget bounds the files of a node on a larger disk") {
  SmallDisks c(1, [](server::NodeOptions& o) { o.disk_budget_bytes = SmallDisks::kVolume; });
  c.disk(0).set_capacity(100 * SmallDisks::kVolume);
  CHECK(c.fill() * SmallDisks::value().size() > SmallDisks::kVolume * 6 / 10);
  CHECK(c.disk(0).used_bytes() <= SmallDisks::kVolume * 101 / 100);
}

TEST_CASE("on a full disk a script may read, delete and finish, but not begin by adding data") {
  SmallDisks c(1);
  for (const char* key : {"a", "b", "c", "d"}) REQUIRE(c.ask({"SET", key, "1"}) == "+OK\r\n");
  c.fill();
  const auto eval = [&](const std::string& text, const std::string& first, const std::string& second) {
    return c.ask({"EVAL", text, "2", first, second});
  };
  constexpr const char* kDeletesAndAdds = "redis.call('DEL', KEYS[1]) return redis.call('INCR', KEYS[2])";
  CHECK(eval("return redis.call('GET', KEYS[1])", "a", "a") == "$1\r\n1\r\n");
  CHECK(eval("return redis.call('INCR', KEYS[1])", "a", "a").starts_with("-MISCONF"));
  CHECK(eval(kDeletesAndAdds, "a", "{a}count") == ":1\r\n");
  // The keys b and d lie in different ranges.
  CHECK(eval(kDeletesAndAdds, "b", "d").starts_with("-MISCONF"));
  CHECK(eval("return redis.call('DEL', KEYS[1], KEYS[2])", "b", "d") == ":2\r\n");
  const auto exec_with_script = [&](const std::vector<std::string>& beside) {
    c.ask({"MULTI"});
    c.ask({"EVAL", "return 1", "1", "c"});
    c.ask(beside);
    return c.ask({"EXEC"});
  };
  CHECK(exec_with_script({"INCR", "c"}).starts_with("-MISCONF"));
  CHECK(exec_with_script({"DEL", "c"}) == "*2\r\n:1\r\n:1\r\n");
  c.disk(0).set_capacity(2 * SmallDisks::kVolume);
  REQUIRE(c.takes_writes_within(5 * kSecond));
  c.ask({"MULTI"});
  c.ask({"INCR", "c"});
  CHECK(c.ask({"EXEC"}) == "*1\r\n:1\r\n");
}

TEST_CASE("a follower with a smaller disk replaces its stale replicas by snapshots, also across a restart") {
  const bool restarts = GENERATE(false, true);
  SmallDisks c(3, [](server::NodeOptions& o) { o.replica.catchup_bytes = 8U << 10; });
  c.disk(2).set_capacity(SmallDisks::kVolume * 6 / 10);
  const size_t keys = c.fill();
  CHECK(keys * SmallDisks::value().size() > SmallDisks::kVolume * 6 / 10);
  // The small node learns of the deletions only when all are done.
  c.h.only_heartbeats_to = "three:7379";
  c.h.run_for(10 * kSecond);
  for (size_t key = 0; key < keys; ++key) {
    if (key % 4 != 0) REQUIRE(c.ask({"DEL", SmallDisks::key(key)}) == ":1\r\n");
  }
  c.h.only_heartbeats_to.clear();
  REQUIRE(c.h.run_until([&] { return c.has_given_up(2); }, 120 * kSecond));
  if (restarts) {
    const RangeId range = std::ranges::find_if(c.node(2).replicas(), [](const auto& entry) {
                            return entry.second->core().damaged();
                          })->first;
    const Term term = c.node(2).replicas().at(range)->core().term();
    c.restart_without_space(2);
    CHECK(c.node(2).replicas().at(range)->core().term() == term);
    c.disk(2).set_capacity(SmallDisks::kVolume * 6 / 10);
  }
  REQUIRE(c.h.run_until([&] { return c.is_well(); }, 180 * kSecond));
  c.stop(*c.nodes[1]);
  REQUIRE(c.takes_writes_within(10 * kSecond));
  for (size_t key = 0; key < keys; key += 4) REQUIRE(c.ask({"STRLEN", SmallDisks::key(key)}, 2) == ":2000\r\n");
}

TEST_CASE("a full follower that has missed deletions frees its space without further writes") {
  constexpr size_t kKeys = 600;
  const uint32_t ranges = GENERATE(1U, 4U, 32U);
  const auto protocol =
      GENERATE(consensus::Protocol::kRaft, consensus::Protocol::kZab, consensus::Protocol::kMultiPaxos);
  CAPTURE(ranges, protocol);
  // The others have room, and their logs keep all that the follower lacks.
  SmallDisks c(3, [](server::NodeOptions& o) { o.log_budget_bytes = 100 * SmallDisks::kVolume; });
  for (size_t node = 0; node < 3; ++node) c.disk(node).set_capacity(100 * SmallDisks::kVolume);
  c.select_keyspace(protocol, ranges);
  c.write_keys(kKeys);
  c.make_full(2);
  for (size_t key = 0; key < kKeys; key += 2) REQUIRE(c.ask({"DEL", SmallDisks::key(key)}) == ":1\r\n");
  REQUIRE(c.h.run_until([&] { return c.node(2).has_room() && !c.any_says("disk_full"); }, 60 * kSecond));
  REQUIRE(c.h.run_until([&] { return c.has_caught_up(2); }, 60 * kSecond));
  c.stop(*c.nodes[1]);
  REQUIRE(c.takes_writes_within(10 * kSecond));
  for (size_t key = 0; key < kKeys; ++key)
    REQUIRE(c.ask({"STRLEN", SmallDisks::key(key)}) == (key % 2 == 0 ? ":0\r\n" : ":2000\r\n"));
}

TEST_CASE("a full follower keeps its replicas while snapshots would free nothing") {
  SmallDisks c(3, [](server::NodeOptions& o) { o.log_budget_bytes = 100 * SmallDisks::kVolume; });
  for (size_t node = 0; node < 3; ++node) c.disk(node).set_capacity(100 * SmallDisks::kVolume);
  c.write_keys(600);
  c.make_full(2);
  for (size_t key = 600; key < 700; ++key)
    REQUIRE(c.ask({"SET", SmallDisks::key(key), SmallDisks::value()}) == "+OK\r\n");
  CHECK_FALSE(c.h.run_until([&] { return c.has_given_up(2) || c.node(2).has_room(); }, 60 * kSecond));
  c.disk(2).set_capacity(100 * SmallDisks::kVolume);
  CHECK(c.h.run_until([&] { return c.has_caught_up(2); }, 5 * kSecond));
}

TEST_CASE("a second full follower keeps its replica, and takes deletions, while the first one waits for a snapshot") {
  constexpr size_t kKeys = 600;
  SmallDisks c(3, [](server::NodeOptions& o) {
    o.ranges = 1;
    o.log_budget_bytes = 100 * SmallDisks::kVolume;
    o.snapshot_chunk_bytes = 1000;
    o.snapshot_bytes_per_second = 2000;  // The first follower waits for minutes.
  });
  for (size_t node = 0; node < 3; ++node) c.disk(node).set_capacity(100 * SmallDisks::kVolume);
  c.write_keys(kKeys);
  c.make_full(2);
  for (size_t key = 0; key < kKeys; key += 4) REQUIRE(c.ask({"DEL", SmallDisks::key(key)}) == ":1\r\n");
  REQUIRE(c.h.run_until([&] { return c.has_given_up(2); }, 60 * kSecond));
  c.disk(2).set_capacity(100 * SmallDisks::kVolume);
  c.make_full(1);
  for (size_t key = 1; key < kKeys; key += 4) REQUIRE(c.ask({"DEL", SmallDisks::key(key)}) == ":1\r\n");
  CHECK_FALSE(c.h.run_until([&] { return c.has_given_up(1); }, 30 * kSecond));
  REQUIRE(c.has_given_up(2));
  CHECK(c.ask({"STRLEN", SmallDisks::key(2)}) == ":2000\r\n");
}

TEST_CASE("a replica that waits for a snapshot keeps its log entries, but does not stop WAL truncation") {
  const auto protocol =
      GENERATE(consensus::Protocol::kRaft, consensus::Protocol::kZab, consensus::Protocol::kMultiPaxos);
  const bool is_corrupt = GENERATE(false, true);
  CAPTURE(protocol, is_corrupt);
  SmallDisks c(3, [](server::NodeOptions& o) {
    o.snapshot_chunk_bytes = 100;
    o.snapshot_bytes_per_second = 100;  // No snapshot arrives during the test.
  });
  c.select_keyspace(protocol, 1);
  c.write_keys(100);
  const RangeId range = c.node(2).replicas().rbegin()->first;
  const auto waiting = [&]() -> server::Replica& { return *c.node(2).replicas().at(range); };
  if (is_corrupt) {
    c.h.run_for(kSecond);
    c.write_keys(1);
    REQUIRE(c.h.run_until([&] { return waiting().tablet().flushed().index < waiting().applied(); }));
    dynamic_cast<storage::TabletImpl&>(waiting().tablet()).report_corruption({ErrorCode::kCorruption, "for the test"});
  } else {
    REQUIRE(c.node(2).data_plane().store().space().discard_tablet_data(range, "for the test"));
    waiting().step(consensus::Damaged{});
  }
  c.h.run_for(5 * kSecond);
  c.write_keys(10);

  REQUIRE(c.ask({"SELECT", "0"}) == "+OK\r\n");
  for (int round = 0; round < 30; ++round) {  // That is more than the disk holds.
    c.write_keys(100);
    REQUIRE(c.node(2).data_plane().log().live_bytes() <= SmallDisks::kVolume / 2);
  }
  c.h.run_for(2 * kSecond);
  REQUIRE(c.has_given_up(2));
  CHECK(c.node(2).has_room());
  CHECK(c.node(2).data_plane().log().live_bytes() <= SmallDisks::kVolume / 8);

  const size_t unapplied = waiting().core().stored_entries().size();
  REQUIRE(unapplied >= 10);
  c.restart_without_space(2);
  CHECK(waiting().core().stored_entries().size() == unapplied);
  CHECK(waiting().core().damaged());
}

TEST_CASE("a corrupt replica keeps its applied entries while the others may lack them") {
  const uint32_t write_quorum = GENERATE(2U, 3U);
  SmallDisks c(5, [](server::NodeOptions& o) {
    o.replication_factor = 5;
    o.snapshot_chunk_bytes = 100;
    o.snapshot_bytes_per_second = 100;  // No snapshot arrives during the test.
  });
  c.select_keyspace(consensus::Protocol::kMultiPaxos, 1, write_quorum);
  c.write_keys(100);
  c.h.run_for(kSecond);
  c.write_keys(1);
  server::Replica& damaged = *c.node(2).replicas().rbegin()->second;
  REQUIRE(c.h.run_until([&] { return damaged.tablet().flushed().index < damaged.applied(); }));
  dynamic_cast<storage::TabletImpl&>(damaged.tablet()).report_corruption({ErrorCode::kCorruption, "for the test"});
  c.stop(*c.nodes[4]);
  c.h.run_for(5 * kSecond);

  REQUIRE(c.ask({"SELECT", "0"}) == "+OK\r\n");
  for (int round = 0; round < 6; ++round) c.write_keys(100);  // That is more than the budget of the log.
  c.h.run_for(5 * kSecond);
  REQUIRE(damaged.core().damaged());
  // Three sound voters of five share a member with every three, but not with every two.
  CHECK((damaged.core().first_index() <= damaged.applied()) == (write_quorum == 2));
}

TEST_CASE("two full disks of five stop the writes of a write_quorum of four, but not its deletions") {
  SmallDisks c(5, [](server::NodeOptions& o) { o.replication_factor = 5; });
  c.select_keyspace(consensus::Protocol::kMultiPaxos, 1, 4);
  REQUIRE(c.ask({"SET", "kept", "1"}) == "+OK\r\n");
  REQUIRE(c.ask({"SELECT", "0"}) == "+OK\r\n");
  c.make_full(3);
  c.make_full(4);
  REQUIRE_FALSE(c.node(3).has_room());
  CHECK(c.ask({"SET", "more", "1"}) == "+OK\r\n");
  REQUIRE(c.ask({"SELECT", "1"}) == "+OK\r\n");
  CHECK_THAT(c.ask({"SET", "more", "1"}), Catch::StartsWith("-MISCONF"));
  CHECK(c.ask({"DEL", "kept"}) == ":1\r\n");
}

TEST_CASE("a range takes writes again within a second when the follower that it needs has room") {
  SmallDisks c(3);
  c.write_keys(300);
  c.make_full(2);
  c.stop(*c.nodes[1]);
  c.h.run_for(5 * kSecond);
  c.make_full(2);  // It may have freed some room meanwhile.
  REQUIRE(c.ask({"SET", "probe", "1"}).starts_with("-MISCONF"));
  c.disk(2).set_capacity(SmallDisks::kVolume);
  c.h.run_for(kSecond);
  CHECK(c.ask({"SET", "probe", "1"}) == "+OK\r\n");
}

}  // namespace cairn::test
