// The sample of keys on one node, and HOTKEYS on a cluster.
#include <catch2/catch.hpp>

#include "base/random.h"
#include "server/call/outcome.h"
#include "server/session/stats/key_sample.h"
#include "test/support/test_cluster.h"

namespace cairn::test {
namespace {

struct SampledClients {
  void send(const std::vector<std::string>& words) {
    const std::vector<std::string_view> argv(words.begin(), words.end());
    if (sample.count()) sample.record(*server::find_command(argv.front()), argv, {}, now);
  }
  server::BusyKeys busiest() const { return server::KeySample::merge_reports(std::array{sample.report(now)}); }

  server::KeySample sample;
  Instant now = 100 * kSecond;
};

TEST_CASE_METHOD(SampledClients, "a key with 5 % of the commands stands out among 100,000 keys, at any rate") {
  const uint64_t rate = GENERATE(2'000, 100'000);
  SeededRandom random(rate);
  for (uint64_t i = 0; i < 10 * rate; ++i, now += kSecond / rate)
    send({"GET", random.chance(0.05) ? "hot" : "key:" + std::to_string(random.below(100'000))});
  const server::BusyKeys busy = busiest();
  REQUIRE(!busy.keys.empty());
  CHECK(busy.keys.front().name == "hot");
  CHECK(busy.commands_per_second == Approx(rate).epsilon(0.02));
  CHECK(busy.keys.front().commands_per_second == Approx(0.05 * static_cast<double>(rate)).epsilon(0.5));
  CHECK(busy.keys.size() < 5);
  now += server::KeySample::kWindow;
  CHECK(busiest().keys.empty());
}

TEST_CASE_METHOD(SampledClients, "wide commands neither hide a hot key nor make cold keys look hot") {
  const bool is_in_wide_commands = GENERATE(false, true);
  SeededRandom random(1);
  for (int i = 0; i < 50'000; ++i, now += kSecond / 5'000) {
    if (!sample.count()) continue;
    std::vector<std::string> words{"MGET", "hot"};
    if (is_in_wide_commands || !random.chance(0.05)) {
      if (!is_in_wide_commands) words.pop_back();
      while (words.size() <= 100) words.push_back("key:" + std::to_string(random.below(100'000)));
    }
    sample.record(*server::find_command("MGET"), std::vector<std::string_view>(words.begin(), words.end()), {}, now);
  }
  const server::BusyKeys busy = busiest();
  REQUIRE(!busy.keys.empty());
  CHECK(busy.keys.size() <= 2);
  CHECK(busy.keys.front().name == "hot");
  CHECK(busy.keys.front().commands_per_second == Approx(is_in_wide_commands ? 5'000 : 250).epsilon(0.4));
}

TEST_CASE_METHOD(SampledClients, "the rate of a key does not depend on the length of a repeated batch") {
  const uint32_t batch = 2 * server::KeySample::kEvery, hot_place = GENERATE(0U, 1U);
  for (uint32_t i = 0; i < 100'000; ++i, now += kSecond / 10'000)
    send({"GET", i % 2 == hot_place && i % batch != batch - 1 && i % batch != batch / 2 - 1
                     ? "hot"
                     : std::to_string(i % batch)});
  const server::BusyKeys busy = busiest();
  REQUIRE(busy.keys.size() >= 2);
  CHECK(busy.keys[0].name == "hot");
  CHECK(busy.keys[0].commands_per_second == Approx(5'000).epsilon(0.1));
  CHECK(busy.keys[1].commands_per_second < 3 * 10'000.0 / batch);
}

TEST_CASE_METHOD(SampledClients, "each key of a sampled command counts once, unless it is too long") {
  const std::string too_long(server::KeySample::kKeyBytesMax + 1, 'k');
  for (int i = 0; i < 1000; ++i) send({"MGET", "a", too_long, "", "a"});
  const server::BusyKeys busy = busiest();
  REQUIRE(busy.keys.size() == 2);
  for (const server::BusyKeys::Key& key : busy.keys) CHECK(key.commands_per_second == busy.commands_per_second);
}

TEST_CASE("HOTKEYS adds up the clients of all nodes, and names only the keys that the user may read") {
  TestCluster c;
  REQUIRE(c.range_of("shop:cart") != c.range_of("secret"));
  // Two samples on each node would not be listed alone.
  for (HarnessNode* node : c.nodes) {
    for (uint32_t i = 0; i < 2 * server::KeySample::kEvery; ++i)
      REQUIRE(c.ask(*node, {"MGET", "shop:cart", "secret"})[0] == '*');
  }
  HarnessNode& first = *c.nodes[0];
  const std::string entry = "*6\r\n$3\r\nkey\r\n$9\r\nshop:cart\r\n$2\r\ndb\r\n:0\r\n$3\r\nqps\r\n";
  CHECK_THAT(c.ask(first, {"HOTKEYS", "GET"}),
             Catch::StartsWith("*2\r\n") && Catch::Contains(entry) && Catch::Contains("secret"));

  REQUIRE(c.ask(first, {"ACL", "SETUSER", "shop", "on", "nopass", "+hotkeys", "~shop:*", "%W~secret",
                        "(~secret +set)"}) == "+OK\r\n");
  REQUIRE(c.ask(first, {"AUTH", "shop", "any"}) == "+OK\r\n");
  CHECK_THAT(c.ask(first, {"HOTKEYS", "GET"}), Catch::StartsWith("*1\r\n" + entry));

  const NodeId third = c.nodes[2]->node->identity().node;
  c.stop(*c.nodes[2]);
  std::optional<server::BusyKeys> busy;
  first.node->admin().find_busy_keys([&](server::BusyKeys found) { busy = std::move(found); });
  c.wait([&] { return busy.has_value(); }, "the busiest keys");
  CHECK(busy->missing == std::vector{third});
  CHECK(busy->keys.size() == 2);
}

}  // namespace
}  // namespace cairn::test
