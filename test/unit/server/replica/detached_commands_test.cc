// Writes with many arguments: evaluated in the background, applied in parts, and for clients like any other command.
#include <catch2/catch.hpp>
#include <string>
#include <vector>

#include "base/random.h"
#include "server/replica/replica.h"
#include "test/support/test_cluster.h"

using namespace cairn;
using namespace cairn::server;
using cairn::test::bulk;
using cairn::test::HarnessNode;
using cairn::test::request;
using cairn::test::TestCluster;

namespace {
// All writes but those without a key, and entries of more than a few rows.
void detach_all(NodeOptions& options) {
  options.replica.arguments_here_max = 0;
  options.replica.applied_whole_max = 64;
  options.replica.operations_at_once = 2;
}

std::vector<std::string> many(const std::string& command, const std::string& key, int fields, bool values) {
  std::vector<std::string> argv{command, key};
  for (int i = 0; i < fields; ++i) {
    argv.push_back("f" + std::to_string(i));
    if (values) argv.push_back("v" + std::to_string(i));
  }
  return argv;
}

std::vector<std::string> random_command(Random& random) {
  const auto key = [&] { return "{k}" + std::to_string(random.below(6)); };
  const auto field = [&] { return "f" + std::to_string(random.below(300)); };
  const uint64_t kind = random.below(9);
  if (kind == 0) return {"GET", key()};
  if (kind == 1) return {"HGETALL", key()};
  if (kind == 2) return {"EXPIRE", key(), "1000"};
  if (kind == 3) return {"DBSIZE"};
  std::vector<std::string> argv;
  const uint64_t items = random.below(4) == 0 ? random.below(400) + 1 : random.below(5) + 1;
  switch (kind) {
    case 4: argv = {"MSET"}; break;
    case 5: argv = {"DEL"}; break;
    case 6: argv = {"HDEL", key()}; break;
    default: argv = {"HSET", key()}; break;
  }
  for (uint64_t i = 0; i < items; ++i) {
    argv.push_back(kind <= 5 ? key() : field());
    if (kind == 4 || kind >= 7) argv.push_back("v" + std::to_string(random.below(1000)));
  }
  return argv;
}
}  // namespace

TEST_CASE("others go on while a write with many arguments is evaluated") {
  TestCluster c([](size_t, NodeOptions& options) {
    options.ranges = 1;
    options.replica.arguments_here_max = 100;
  });
  HarnessNode& leader = c.leader_of("k");
  Session &writer = c.client(leader), &same_key = c.client(leader), &other_key = c.client(*c.nodes[1]);
  c.h.background_hangs = true;
  writer.on_input(request(many("HSET", "hash", 200, true)));
  c.h.run_for(20 * kMillisecond);
  same_key.on_input(request({"HLEN", "hash"}));
  CHECK(c.ask(other_key, {"SET", "k", "v"}) == "+OK\r\n");
  CHECK(c.ask(other_key, {"GET", "k"}) == bulk("v"));
  CHECK(c.take(writer).empty());
  CHECK(c.take(same_key).empty());
  c.h.background_hangs = false;
  CHECK(c.receive(writer) == ":200\r\n");
  CHECK(c.receive(same_key) == ":200\r\n");
}

TEST_CASE("a write with many arguments does not see fields that a concurrent FLUSHALL has deleted") {
  TestCluster c([](size_t, NodeOptions& options) {
    options.ranges = 1;
    options.replica.arguments_here_max = 100;
  });
  HarnessNode& leader = c.leader_of("k");
  Session &writer = c.client(leader), &flusher = c.client(leader);
  CHECK(c.ask(writer, many("HSET", "hash", 200, true)) == ":200\r\n");
  c.h.background_hangs = true;
  writer.on_input(request(many("HSET", "hash", 150, true)));
  c.h.run_for(20 * kMillisecond);
  CHECK(c.ask(flusher, {"FLUSHALL"}) == "+OK\r\n");
  c.h.background_hangs = false;
  CHECK(c.receive(writer) == ":150\r\n");
  CHECK(c.ask(flusher, {"HLEN", "hash"}) == ":150\r\n");
}

TEST_CASE("commands give the same replies in the background as on the range loop") {
  TestCluster usual([](size_t, NodeOptions& options) { options.ranges = 1; });
  TestCluster detached([](size_t, NodeOptions& options) {
    options.ranges = 1;
    detach_all(options);
  });
  Session &a = usual.client(*usual.nodes[0]), &b = detached.client(*detached.nodes[0]);
  SeededRandom random(7);
  for (int i = 0; i < 400; ++i) {
    const std::vector<std::string> argv = random_command(random);
    const std::string expected = usual.ask(a, argv), got = detached.ask(b, argv);
    INFO(i << " " << argv[0] << " with " << argv.size() << " arguments");
    REQUIRE(got == expected);
  }
  // Once all is applied, a follower has it too.
  detached.h.run_for(kSecond);
  Session& reader =
      detached.client(*detached.nodes[detached.nodes[0]->node->replicas().at(RangeId{1})->leads() ? 1 : 0]);
  CHECK(detached.ask(reader, {"READONLY"}) == "+OK\r\n");
  for (int i = 0; i < 6; ++i) {
    const std::vector<std::string> argv{"HGETALL", "{k}" + std::to_string(i)};
    CHECK(detached.ask(reader, argv) == usual.ask(a, argv));
  }
}

TEST_CASE("a row that an entry writes twice never shows its first value while the entry is applied in parts") {
  TestCluster c([](size_t, NodeOptions& options) {
    options.ranges = 1;
    options.replica.applied_whole_max = 64;
    options.replica.operations_at_once = 2;
  });
  HarnessNode& leader = c.leader_of("k");
  Session &writer = c.client(leader), &reader = c.client(leader);
  std::string pipeline = request({"SET", "k", "old"});
  for (int i = 0; i < 20; ++i) pipeline += request({"SET", "other" + std::to_string(i), "v"});
  writer.on_input(pipeline + request({"SET", "k", "new"}));
  std::string replies;
  REQUIRE(c.h.run_until([&] { return (replies += c.take(writer)).size() == 22 * std::string("+OK\r\n").size(); }));
  const Replica& replica = *leader.node->replicas().at(RangeId{1});
  REQUIRE(replica.applied() < replica.core().commit_index());
  for (; replica.applied() < replica.core().commit_index(); c.h.step()) {
    REQUIRE(c.ask(reader, {"GET", "k"}) == bulk("new"));
  }
}

TEST_CASE("a node learns of all ranges at once, however small the parts of an entry are") {
  TestCluster c({.nodes = 0, .founders = 3}, [](size_t, NodeOptions& options) {
    options.ranges = 8;
    detach_all(options);
  });
  while (c.nodes.size() < 3) c.add_node();
  bool torn = false;
  const bool ready = c.h.run_until([&] {
    size_t complete = 0;
    for (const auto& [address, n] : c.h.nodes) {
      const Directory& directory = n.node->directory();
      torn = torn || directory.range_map().covers({}) == directory.ranges().empty();
      complete += directory.ranges().size() == 8 ? 1 : 0;
    }
    return complete == c.nodes.size();
  });
  CHECK(ready);
  CHECK_FALSE(torn);
}
