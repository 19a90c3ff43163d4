// Three machines with three whole nodes each.
#include <catch2/catch.hpp>
#include <set>

#include "server/cluster/planner/advice.h"
#include "server/cluster/wire/range_facts.h"
#include "server/replica/replica.h"
#include "test/support/test_cluster.h"

using namespace cairn;
using namespace cairn::server;

namespace {

class SharedMachines : public test::TestCluster {
 public:
  // `layout` has the machine of each node, in the order of their starts. The first `founders` create the ranges.
  SharedMachines(const std::string& layout, uint32_t founders)
      : TestCluster({.nodes = founders, .settle = 0},
                    [layout](size_t index, NodeOptions& options) {
                      options.machine = layout.substr(index, 1);
                      options.ranges = 9;
                    }),
        layout_(layout) {}

  void start_the_rest() {
    while (nodes.size() < layout_.size()) add_node();
  }

  // The nodes fall silent at once, and say no goodbye.
  void kill(char machine) {
    for (size_t i = 0; i < layout_.size(); ++i) {
      if (layout_[i] != machine) continue;
      for (const test::HarnessNode* other : nodes) cut_one_way(*nodes[i], *other);
      stop(*nodes[i]);
    }
  }

  void revive(char machine) {
    h.run_for(kSecond);
    h.cut.clear();
    for (size_t i = 0; i < layout_.size(); ++i) {
      if (layout_[i] == machine) start(*nodes[i]);
    }
  }

  std::string advice_on_machines() {
    const Advice advice = first_running().admin().advice();
    std::string text;
    for (const auto* messages : {&advice.warnings, &advice.notes}) {
      for (const HealthMessage& message : *messages) text += message.name == "machine_majority" ? message.text : "";
    }
    return text;
  }

  // Waits until all nodes serve, no range moves, and no machine has the majority of a range or of group 0.
  bool settle() {
    const auto is_settled = [&] {
      const Directory& directory = first_running().directory();
      const auto is_named = [](const auto& node) { return !node.second.machine.empty(); };
      return all_ready() && directory.nodes().size() == layout_.size() &&
             std::ranges::all_of(directory.nodes(), is_named) && directory.with_orders().empty() &&
             advice_on_machines().empty();
    };
    for (int second = 0; second < 120; ++second) {
      h.run_for(kSecond);
      if (is_settled()) return true;
    }
    return false;
  }

  // Increments one key of each range, and expects `count` from each.
  void count_in_every_range(int count) {
    std::map<RangeId, std::string> keys;
    for (int i = 0; keys.size() < first_running().directory().ranges().size(); ++i) {
      const std::string key = std::to_string(i);
      keys.try_emplace(range_of(key), key);
    }
    test::HarnessNode& node = **std::ranges::find_if(nodes, [](const auto* one) { return one->node != nullptr; });
    for (const auto& [range, key] : keys) {
      INFO("range " << range.value);
      CHECK(ask(node, {"INCR", key}) == ":" + std::to_string(count) + "\r\n");
    }
  }

  bool group_0_is_led() {
    return h.run_until([&] { return find_leader(kSystemRange) != nullptr; });
  }

  // Returns the answer to a dry run for the last node that was started.
  std::string try_to_decommission_the_last() {
    const NodeId last = first_running().directory().nodes().rbegin()->first;
    return submit({.kind = Request::Kind::kDecommission, .node = last}, /*dry_run=*/true);
  }

 private:
  const std::string layout_;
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
    cluster.h.run_for(kSecond);
    CHECK(cluster.advice_on_machines() == "if machine a is lost, range 0 and 9 more have no majority");
  }
  cluster.start_the_rest();
  for (const char machine : {'a', 'b', 'c'}) {
    INFO("machine " << machine);
    REQUIRE(cluster.settle());
    const Directory& directory = cluster.first_running().directory();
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
  cluster.h.run_for(5 * kSecond);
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
