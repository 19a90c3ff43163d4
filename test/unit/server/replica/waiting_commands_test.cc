// Commands that wait in a replica: for each other, or for the log.
#include <algorithm>
#include <catch2/catch.hpp>

#include "server/replica/replica.h"
#include "test/support/node_harness.h"

using namespace cairn;
using namespace cairn::server;
using cairn::test::bulk;
using cairn::test::HarnessNode;
using cairn::test::NodeHarness;
using cairn::test::request;

namespace {
NodeOptions one_range(const std::string& name, uint32_t nodes) {
  NodeOptions options = NodeHarness::options(name);
  options.ranges = 1;
  options.initial_nodes = nodes;
  options.bootstrap = name == "one";
  if (!options.bootstrap) options.join = {"one:7379"};
  options.redirect = RedirectMode::kNever;
  return options;
}

bool all_ready(NodeHarness& h) {
  return std::all_of(h.nodes.begin(), h.nodes.end(), [](auto& n) { return n.second.node->ready(nullptr); });
}

HarnessNode& leader(NodeHarness& h) {
  const auto found = std::find_if(h.nodes.begin(), h.nodes.end(),
                                  [](auto& n) { return n.second.node->replicas().at(RangeId{1})->leads(); });
  REQUIRE(found != h.nodes.end());
  return found->second;
}

std::string repeated(std::string_view text, size_t times) {
  std::string out;
  for (size_t i = 0; i < times; ++i) out += text;
  return out;
}
}  // namespace

TEST_CASE("any number of commands may wait for one key") {
  NodeHarness h;
  HarnessNode& n = h.start(one_range("one", 1));
  REQUIRE(h.run_until([&] { return all_ready(h); }));
  const std::string long_value(2 << 20, 'x');
  constexpr size_t kClients = 5, kCommands = 9000;  // each called the next one in its own frame: 20 MiB of stack
  std::vector<std::unique_ptr<Session>> clients;
  for (size_t i = 0; i < kClients; ++i) {
    clients.push_back(std::make_unique<Session>(n.node->data_plane().router().new_session_id(),
                                                n.node->data_plane().router(), SessionOptions{}));
    n.node->data_plane().router().add_session(*clients.back());
    // A connection may have so many commands under way once it has had small replies.
    clients.back()->on_input(repeated(request({"SET", "small", "x"}), 200));
    std::string got;
    CHECK(h.run_until([&] { return (got += clients.back()->output().take()).size() == 200 * 5; }));
  }
  n.session->on_input(request({"SET", "k", long_value}));
  for (auto& client : clients) {
    client->on_input(repeated(request({"STRLEN", "k"}), kCommands));
    CHECK(client->output().empty());
  }
  CHECK(n.node->data_plane().counters().replica.waiting_bytes > kClients * kCommands * 128);
  const std::string lengths = repeated(":2097152\r\n", kCommands);
  for (auto& client : clients) {
    std::string got;
    CHECK(h.run_until([&] {
      got += client->output().take();
      return got.size() >= lengths.size();
    }));
    CHECK(got == lengths);
    n.node->data_plane().router().remove_session(client->id());
  }
  CHECK(n.take() == "+OK\r\n");
  CHECK(n.node->data_plane().counters().replica.waiting_bytes == 0);
}

TEST_CASE("writes wait while the log has much that is not committed, and none of them fails") {
  NodeHarness h;
  for (const std::string name : {"one", "two", "three"}) {
    NodeOptions options = one_range(name, 3);
    options.raft.uncommitted_bytes_max = 64 << 10;
    options.replica.batch_bytes_max = 4 << 10;
    h.start(options);
  }
  REQUIRE(h.run_until([&] { return all_ready(h); }));
  h.run_for(3 * kSecond);
  HarnessNode& n = leader(h);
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
    CHECK(h.run_until([&] { return (got += n.take()).size() >= expected.size(); }));
    CHECK(got == expected);
  };
  run();
  CHECK(n.node->data_plane().counters().replica.writes_behind.get() > 0);

  // The same while a follower is away.
  for (const std::string address : {"three:7379", "two:7379"}) {
    if (&h.nodes.at(address) == &n) continue;
    h.stop(address);
    break;
  }
  run();
  CHECK(n.node->data_plane().counters().replica.leader_changes.get() == leadership);
  CHECK(n.node->data_plane().counters().replica.waiting_bytes == 0);
}
