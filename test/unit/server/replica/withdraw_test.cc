// Commands of clients that have gone, and commands that nobody confirms: whole nodes.
#include <catch2/catch.hpp>

#include "server/replica/replica.h"
#include "test/support/test_cluster.h"

using namespace cairn;
using namespace cairn::server;
using cairn::test::bulk;
using cairn::test::HarnessNode;
using cairn::test::request;
using cairn::test::TestCluster;

namespace {
const std::string kClosed = "-" + std::string(kClientClosed) + "\r\n";

// Flushes make no progress and memory is soon full.
void little_memory(NodeOptions& options) {
  options.store.memtable_bytes = 64 << 10;
  options.store.memtable_budget_bytes = 256 << 10;
  options.log.first_segment_bytes = 32 << 20;
}
// Writes through `writer` until one has to wait. The number of the key that waits.
int fill_memory(TestCluster& c, Session& writer) {
  const std::string value(4096, 'x');
  for (int i = 0; i < 1000; ++i) {
    if (c.ask(writer, {"SET", "{f}" + std::to_string(i), value}, 50 * kMillisecond).empty()) return i;
  }
  FAIL("memory does not end");
  return 0;
}
}  // namespace

TEST_CASE("writes that wait for memory are not run once their client has closed the connection") {
  // At the node that leads, and at one that forwards.
  const bool forwarded = GENERATE(false, true);
  TestCluster c([](size_t, NodeOptions& options) { little_memory(options); });
  HarnessNode& leader = c.leader_of("{f}");
  HarnessNode& other = *c.nodes[c.nodes[0] == &leader ? 1 : 0];
  HarnessNode& near = forwarded ? other : leader;
  Session& writer = c.client(leader);
  c.h.background_hangs = true;
  fill_memory(c, writer);

  Session &leaves = c.client(near), &breaks = c.client(near), &stays = c.client(near);
  leaves.on_input(request({"SET", "{f}a", "old"}) + request({"APPEND", "{f}a", "er"}) + request({"GET", "{f}b"}));
  breaks.on_input(request({"SET", "{f}b", "old"}));
  stays.on_input(request({"SET", "{f}c", "1"}));
  c.h.run_for(20 * kMillisecond);
  CHECK(c.take(leaves).empty());
  near.node->data_plane().router().client_closed(leaves.id());
  near.node->data_plane().router().remove_session(breaks.id());
  c.h.run_for(20 * kMillisecond);
  CHECK(c.take(leaves) == kClosed + kClosed + "$-1\r\n");
  // Later ones that would have to wait as well.
  CHECK(c.ask(leaves, {"SET", "{f}a", "later"}, 100 * kMillisecond) == kClosed);

  c.h.background_hangs = false;
  CHECK(c.receive(stays) == "+OK\r\n");
  Session& reader = c.client(other);
  CHECK(c.ask(reader, {"GET", "{f}a"}) == "$-1\r\n");
  CHECK(c.ask(reader, {"GET", "{f}b"}) == "$-1\r\n");
  CHECK(c.ask(reader, {"GET", "{f}c"}) == bulk("1"));
}

TEST_CASE("a write that waits for a leader is not carried out after its client has closed the connection") {
  TestCluster c;
  HarnessNode& stays = *c.nodes[0];
  for (HarnessNode* other : {c.nodes[1], c.nodes[2]}) c.stop(*other);
  c.h.run_for(kSecond);
  Session& old = c.client(stays);
  old.on_input(request({"SET", "k", "old"}));
  c.h.run_for(20 * kMillisecond);
  REQUIRE(stays.node->data_plane().range_router().forwarding().waiting() > 0);
  stays.node->data_plane().router().client_closed(old.id());
  CHECK(c.take(old) == kClosed);
  for (HarnessNode* other : {c.nodes[1], c.nodes[2]}) c.start(*other);
  CHECK(c.ask(c.client(stays), {"SET", "k", "new"}) == "+OK\r\n");
  c.h.run_for(5 * kSecond);
  CHECK(c.ask(c.client(stays), {"GET", "k"}) == bulk("new"));
}

TEST_CASE("when followers accept no entries, every command still gets a reply in time") {
  TestCluster c([](size_t i, NodeOptions& options) {
    options.ranges = 1;
    options.log.first_segment_bytes = 32 << 20;
    options.failures.wait_for_outcome = 0;
    if (i != 0) little_memory(options);
  });
  HarnessNode& leader = c.leader_of("{f}");
  if (&leader != c.nodes[0]) return;  // its own memory would be full first
  Session &writer = c.client(leader), &reader = c.client(leader), &far = c.client(*c.nodes[1]);
  c.h.background_hangs = true;
  const int stuck = fill_memory(c, writer);
  reader.on_input(request({"GET", "{f}" + std::to_string(stuck)}));
  far.on_input(request({"SET", "{f}far", "1"}));
  c.h.run_for(5500 * kMillisecond);
  CHECK(c.take(writer).starts_with("-INDETERMINATE"));
  CHECK(c.take(reader).starts_with("-CLUSTERDOWN"));
  const Instant asked = leader.node->data_plane().router().now();
  for (const std::vector<std::string>& argv : std::vector<std::vector<std::string>>{
           {"SET", "{f}x", "1"}, {"DBSIZE"}, {"SCAN", "0"}, {"FLUSHALL"}, {"WATCH", "{f}x"}}) {
    c.client(leader).on_input(request(argv));
  }
  c.h.run_for(5500 * kMillisecond);
  for (size_t i = 3; i < c.clients.size(); ++i) {
    INFO(i);
    CHECK(c.take(*c.clients[i].second).starts_with("-"));
  }
  CHECK_FALSE(c.take(far).empty());
  CHECK(leader.node->data_plane().router().now() - asked < 6 * kSecond);

  c.h.background_hangs = false;
  CHECK(c.h.run_until([&] { return leader.node->replicas().at(RangeId{1})->leads(); }));
  CHECK(c.ask(writer, {"SET", "{f}x", "2"}) == "+OK\r\n");
  CHECK(c.ask(far, {"GET", "{f}x"}) == bulk("2"));
}

TEST_CASE("a long reply comes in pieces through a node that does not lead") {
  TestCluster c([](size_t, NodeOptions& options) { options.ranges = 1; });
  HarnessNode& leader = c.leader_of("k");
  HarnessNode& other = *c.nodes[c.nodes[0] == &leader ? 1 : 0];
  const std::string value(500'000, 'x');
  REQUIRE(c.ask(c.client(leader), {"SET", "k", value}) == "+OK\r\n");
  std::vector<std::string> argv(11, "k");
  argv[0] = "MGET";
  std::string whole = "*10\r\n", got;
  for (int i = 0; i < 10; ++i) whole += bulk(value);
  REQUIRE(whole.size() > LargeReplySender::kPieceBytes);
  Session& reader = c.client(other);
  reader.on_input(request(argv));
  CHECK(c.h.run_until([&] { return (got += c.take(reader)).size() >= whole.size(); }));
  CHECK((got == whole));
}
