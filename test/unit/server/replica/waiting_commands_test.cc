// Commands that wait in a replica: for each other, or for the log.
#include <algorithm>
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
void one_range(size_t /*index*/, NodeOptions& options) {
  options.ranges = 1;
  options.redirect = RedirectMode::kNever;
}

std::string repeated(std::string_view text, size_t times) {
  std::string out;
  for (size_t i = 0; i < times; ++i) out += text;
  return out;
}
}  // namespace

TEST_CASE("any number of commands may wait for one key") {
  TestCluster c({.nodes = 1, .settle = 0}, one_range);
  HarnessNode& n = *c.nodes[0];
  const std::string long_value(2 << 20, 'x');
  constexpr size_t kClients = 5, kCommands = 9000;  // each called the next one in its own frame: 20 MiB of stack
  std::vector<Session*> clients;
  for (size_t i = 0; i < kClients; ++i) {
    clients.push_back(&c.client(n));
    // A connection may have so many commands under way once it has had small replies.
    clients.back()->on_input(repeated(request({"SET", "small", "x"}), 200));
    std::string got;
    CHECK(c.h.run_until([&] { return (got += clients.back()->output().take()).size() == 200 * 5; }));
  }
  n.session->on_input(request({"SET", "k", long_value}));
  for (Session* client : clients) {
    client->on_input(repeated(request({"STRLEN", "k"}), kCommands));
    CHECK(client->output().empty());
  }
  CHECK(n.node->data_plane().counters().replica.waiting_bytes > kClients * kCommands * 128);
  const std::string lengths = repeated(":2097152\r\n", kCommands);
  for (Session* client : clients) {
    std::string got;
    CHECK(c.h.run_until([&] {
      got += client->output().take();
      return got.size() >= lengths.size();
    }));
    CHECK(got == lengths);
  }
  CHECK(n.take() == "+OK\r\n");
  CHECK(n.node->data_plane().counters().replica.waiting_bytes == 0);
}

TEST_CASE("writes wait while the log has much that is not committed, and none of them fails") {
  TestCluster c([](size_t index, NodeOptions& options) {
    one_range(index, options);
    options.raft.uncommitted_bytes_max = 64 << 10;
    options.replica.batch_bytes_max = 4 << 10;
  });
  HarnessNode& n = c.leader_of("k");
  const uint64_t leadership = n.node->data_plane().counters().replica.leader_changes.get();

  // Ten times what the log takes at once, and some that are alone above it; reads and deletions in between.
  const std::string value(4000, 'v'), large(100'000, 'w');
  std::string input, expected;
  for (int i = 0; i < 160; ++i) {
    const std::string key = "k" + std::to_string(i);
    input += request({"SET", key, i % 40 == 7 ? large : value}) + request({"STRLEN", key});
    expected += "+OK\r\n:" + std::to_string(i % 40 == 7 ? large.size() : value.size()) + "\r\n";
    if (i % 10 != 3) continue;
    input += request({"DEL", key});
    expected += ":1\r\n";
  }
  const auto run = [&] {
    n.session->on_input(input);
    std::string got;
    CHECK(c.h.run_until([&] { return (got += n.take()).size() >= expected.size(); }));
    CHECK(got == expected);
  };
  run();
  CHECK(n.node->data_plane().counters().replica.writes_behind.get() > 0);

  // The same while a follower is away.
  c.stop(*c.nodes[&n == c.nodes[2] ? 1 : 2]);
  run();
  CHECK(n.node->data_plane().counters().replica.leader_changes.get() == leadership);
  CHECK(n.node->data_plane().counters().replica.waiting_bytes == 0);
}
