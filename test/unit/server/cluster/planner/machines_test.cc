// Three machines with three whole nodes each.
#include <catch2/catch.hpp>
#include <set>

#include "server/cluster/planner/advice.h"
#include "server/cluster/wire/range_facts.h"
#include "server/replica/replica.h"
#include "sharding/slot.h"
#include "test/support/node_harness.h"

using namespace cairn;
using namespace cairn::server;

namespace {

class SharedMachines {
 public:
  // `layout` has the machine of each node, in the order of their starts. The first `founders` create the ranges.
  SharedMachines(std::string layout, uint32_t founders) : layout_(std::move(layout)), founders_(founders) {
    for (size_t i = 0; i < founders; ++i) start(i);
    REQUIRE(h_.run_until([&] { return all_ready(); }));
  }

  void start_the_rest() {
    for (size_t i = founders_; i < layout_.size(); ++i) start(i);
  }

  // The nodes fall silent at once, and say no goodbye.
  void kill(char machine) {
    for (size_t i = 0; i < layout_.size(); ++i) {
      if (layout_[i] != machine) continue;
      for (size_t other = 0; other < layout_.size(); ++other) h_.cut.insert({address(i), address(other)});
      h_.stop(address(i));
    }
  }

  void revive(char machine) {
    h_.run_for(kSecond);
    h_.cut.clear();
    for (size_t i = 0; i < layout_.size(); ++i) {
      if (layout_[i] == machine) start(i);
    }
  }

  Node& any() { return *h_.nodes.begin()->second.node; }

  std::string advice_on_machines() {
    const Advice advice = any().admin().advice();
    std::string text;
    for (const auto* messages : {&advice.warnings, &advice.notes}) {
      for (const HealthMessage& message : *messages) text += message.name == "machine_majority" ? message.text : "";
    }
    return text;
  }

  // Waits until all nodes serve, no range moves, and no machine has the majority of a range or of group 0.
  bool settle() {
    const auto is_settled = [&] {
      const Directory& directory = any().directory();
      const auto is_named = [](const auto& node) { return !node.second.machine.empty(); };
      return all_ready() && directory.nodes().size() == layout_.size() &&
             std::ranges::all_of(directory.nodes(), is_named) && directory.with_orders().empty() &&
             advice_on_machines().empty();
    };
    for (int second = 0; second < 120; ++second) {
      h_.run_for(kSecond);
      if (is_settled()) return true;
    }
    return false;
  }

  // Increments one key of each range, and expects `count` from each.
  void count_in_every_range(int count) {
    std::map<RangeId, std::string> keys;
    for (int i = 0; keys.size() < any().directory().ranges().size(); ++i) {
      const std::string key = std::to_string(i);
      keys.try_emplace(any().directory().range_map().find({{}, sharding::key_slot(key)}), key);
    }
    test::HarnessNode& node = h_.nodes.begin()->second;
    for (const auto& [range, key] : keys) {
      node.session->on_input(test::request({"INCR", key}));
      std::string reply;
      h_.run_until([&] { return !(reply += node.take()).empty(); });
      INFO("range " << range.value);
      CHECK(reply == ":" + std::to_string(count) + "\r\n");
    }
  }

  bool group_0_is_led() {
    const auto leads = [](const auto& node) { return node.second.node->replicas().at(kSystemRange)->leads(); };
    return h_.run_until([&] { return std::ranges::any_of(h_.nodes, leads); });
  }

  // Returns the answer to a dry run for the last node that was started.
  std::string try_to_decommission_the_last() {
    const NodeId last = any().directory().nodes().rbegin()->first;
    std::string reply;
    any().admin().submit_operator_request({.kind = Request::Kind::kDecommission, .node = last}, true,
                                          [&](std::string text) { reply = std::move(text); });
    h_.run_until([&] { return !reply.empty(); });
    return reply;
  }

  void run_for(Duration time) { h_.run_for(time); }

 private:
  static std::string name(size_t i) { return "n" + std::to_string(i + 1); }
  static std::string address(size_t i) { return name(i) + ":7379"; }

  void start(size_t i) {
    NodeOptions options = test::NodeHarness::options(name(i));
    options.machine = layout_.substr(i, 1);
    options.bootstrap = i == 0;
    options.initial_nodes = founders_;
    options.ranges = 9;
    if (i != 0) options.join = {address(0)};
    h_.start(options);
  }

  bool all_ready() const {
    return std::ranges::all_of(h_.nodes, [](const auto& node) { return node.second.node->ready(nullptr); });
  }

  test::NodeHarness h_;
  const std::string layout_;
  const uint32_t founders_;
};

}  // namespace

TEST_CASE("every range serves while any one of three machines is dead", "[machines]") {
  const auto [layout, founders] =
      GENERATE(table<std::string, uint32_t>({{"aaabbbccc", 3}, {"aaabbbccc", 9}, {"abcabcabc", 3}}));
  INFO(layout << " founded by " << founders);
  SharedMachines cluster(layout, founders);
  int count = 0;
  cluster.count_in_every_range(++count);
  if (layout.starts_with("aaa") && founders == 3) {
    cluster.run_for(kSecond);
    CHECK(cluster.advice_on_machines() == "if machine a is lost, range 0 and 9 more have no majority");
  }
  cluster.start_the_rest();
  for (const char machine : {'a', 'b', 'c'}) {
    INFO("machine " << machine);
    REQUIRE(cluster.settle());
    const Directory& directory = cluster.any().directory();
    for (const auto& [id, range] : directory.ranges()) {
      std::set<std::string> machines;
      for (const auto& [node, replica] : range.members) machines.insert(directory.nodes().at(node).machine);
      CHECK(machines.size() == 3);
    }
    cluster.kill(machine);
    cluster.count_in_every_range(++count);
    CHECK(cluster.group_0_is_led());
    cluster.revive(machine);
  }
}

TEST_CASE("the last node of a needed machine may be decommissioned only when it is dead", "[machines]") {
  SharedMachines cluster("aabbc", 3);
  cluster.start_the_rest();
  REQUIRE(cluster.settle());
  CHECK_THAT(cluster.try_to_decommission_the_last(), Catch::Contains("the last one of machine c"));
  cluster.kill('c');
  cluster.run_for(5 * kSecond);
  CHECK_THAT(cluster.try_to_decommission_the_last(), Catch::StartsWith("+"));
}

TEST_CASE("a node's machine is appended to its frame and record, so that older builds can read them", "[machines]") {
  RangeFactsFrame frame{"zone", {{RangeId{4}, {.generation = 1, .middle = "m"}}}};
  if (GENERATE(false, true)) frame.transactions[RangeId{9}] = {3, "key"};
  const std::string older_frame = frame.encode();
  frame.machine = "db1";
  CHECK(frame.encode().starts_with(older_frame));
  CHECK(RangeFactsFrame::decode(frame.encode()).value().machine == "db1");
  CHECK(RangeFactsFrame::decode(older_frame).value().machine.empty());

  NodeRecord record{NodeId{1}, std::string(16, 'u'), {}};
  const std::string older_record = record.encode();
  record.machine = "db1";
  CHECK(record.encode().starts_with(older_record));
  const NodeRecord decoded = NodeRecord::decode(record.encode()).value();
  CHECK(decoded.machine == "db1");
  CHECK((decoded.addresses.tls.empty() && decoded.cluster_address.empty()));
}
