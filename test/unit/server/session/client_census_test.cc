// INFO computes only the sections that it is asked for, and counts connections without visiting them.
#include <catch2/catch.hpp>

#include "base/random.h"
#include "server/session/answers/info_reply.h"
#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {

uint64_t number_in_info(const std::string& text, const std::string& name) {
  const size_t at = text.find("\r\n" + name + ":");
  REQUIRE(at != std::string::npos);
  return std::stoull(text.substr(at + name.size() + 3));
}

TEST_CASE("the counts of INFO clients follow what the connections do") {
  const auto seed = GENERATE(range(1U, 5U));
  INFO("seed " << seed);
  SeededRandom random(seed);
  test::TestCluster c(test::ClusterShape{.nodes = 1});
  test::HarnessNode& node = *c.nodes[0];
  CommandRouter& router = node.node->data_plane().router();
  const std::vector<test::TestCluster::Commands> actions{{{"BLPOP", "a", "0.02"}},
                                                         {{"BLPOP", "a", "b", "0"}},
                                                         {{"RPUSH", "a", "job"}},
                                                         {{"SUBSCRIBE", "news"}},
                                                         {{"UNSUBSCRIBE"}},
                                                         {{"WATCH", "k"}},
                                                         {{"WATCH", "a", "b", "k"}},
                                                         {{"UNWATCH"}},
                                                         {{"MULTI"}, {"GET", "k"}, {"EXEC"}},
                                                         {{"RESET"}},
                                                         {{"SET", "k", "v"}},
                                                         {{"CLIENT", "PAUSE", "15", "WRITE"}},
                                                         {{"WATCH", "k"}, {"BLPOP", "b", "0.01"}, {"UNWATCH"}}};
  for (int step = 0; step < 300; ++step) {
    while (c.clients.size() < 8) c.client(node);
    const auto chosen = c.clients.begin() + static_cast<ptrdiff_t>(random.below(c.clients.size()));
    if (random.chance(0.1)) {
      chosen->second->on_close();
      router.remove_session(chosen->second->id());
      c.clients.erase(chosen);
    } else {
      c.send(*chosen->second, actions[random.below(actions.size())]);
    }
    c.h.run_for(random.below(4) * kMillisecond);
    const std::string text = c.ask(node, {"INFO", "clients"});
    const auto count = [&](auto has) {
      return static_cast<uint64_t>(std::ranges::count_if(router.hub().in_order(), has));
    };
    REQUIRE(number_in_info(text, "blocked_clients") == count(&Session::blocked));
    REQUIRE(router.hub().postponed() == count(&Session::postponed));
    REQUIRE(number_in_info(text, "pubsub_clients") == count([](Session* one) { return one->client().subscribed; }));
    REQUIRE(number_in_info(text, "watching_clients") ==
            count([](Session* one) { return !one->client().transaction.watched().empty(); }));
  }
}

TEST_CASE("INFO counts what its own pipeline has done before it") {
  test::TestCluster c(test::ClusterShape{.nodes = 1});
  Session& client = c.client(*c.nodes[0]);
  CHECK(number_in_info(c.last_reply(client, {{"WATCH", "k"}, {"INFO", "clients"}}), "watching_clients") == 1);
  CHECK(number_in_info(c.last_reply(client, {{"UNWATCH"}, {"INFO", "clients"}}), "watching_clients") == 0);
}

TEST_CASE("a node computes only the sections of INFO that are asked for") {
  test::TestCluster c(test::ClusterShape{.nodes = 1});
  test::HarnessNode& node = *c.nodes[0];
  using Names = std::vector<std::string>;
  Names computed;
  node.node->extend_info = [&](std::string_view section, InfoFields& /*fields*/) { computed.emplace_back(section); };
  const auto computed_for = [&](const Names& command) {
    REQUIRE(!c.ask(node, command).starts_with('-'));
    return std::exchange(computed, {});
  };
  CHECK(computed_for({"ROLE"}) == Names{"replication"});
  CHECK(computed_for({"MEMORY", "STATS"}) == Names{"memory"});
  CHECK(computed_for({"INFO", "CPU", "server"}) == Names{"server", "cpu"});
  CHECK(computed_for({"INFO", "commandstats", "nonsense"}).empty());
  CHECK(computed_for({"INFO"}) == computed_for({"INFO", "everything"}));
  node.node->extend_info = nullptr;
}

}  // namespace
}  // namespace cairn::server
