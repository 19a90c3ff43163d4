// What a forced recovery makes of the replicas that have survived.
#include <catch2/catch.hpp>

#include "server/cluster/planner/quorum_loss_planner.h"
#include "server/ranges/retained_copies.h"
#include "storage/tablet/store_space.h"
#include "storage/tablet/tablet_store.h"
#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {
using test::HarnessNode;

// Five nodes without a standby zone. The range of "key" has three replicas.
class FiveNodes : public test::TestCluster {
 public:
  explicit FiveNodes(bool has_zones)
      : TestCluster({.nodes = 5}, [has_zones](size_t index, NodeOptions& options) {
          if (has_zones) options.zone = "zone" + std::to_string(index);
        }) {
    REQUIRE(ask(*nodes[0], {"SET", "key", "value"}) == "+OK\r\n");
    range = range_of("key");
    leader = &leader_of("key");
    for (HarnessNode* node : nodes) {
      if (node == leader) continue;
      if (!has_replica(*node)) {
        joining = node;
      } else {
        (staying == nullptr ? staying : leaving) = node;
      }
    }
    joining_id = id_of(*joining);
    leaving_id = id_of(*leaving);
  }

  static NodeId id_of(const HarnessNode& node) { return node.node->identity().node; }
  static bool has_copies(const HarnessNode& node) {
    return !node.node->data_plane().ranges().retained_copies().all().empty();
  }
  bool has_replica(const HarnessNode& node) const { return node.node->replicas().contains(range); }
  bool knows_new_voter(const HarnessNode& node) const {
    return node.node->replicas().at(range)->core().configuration().is_voter(joining_id);
  }

  void order(const Request& request) {
    leader->node->admin().submit_operator_request(request, false, [](const std::string&) {});
  }
  void order_move() { order({.kind = Request::Kind::kMove, .range = range, .node = joining_id, .from = leaving_id}); }

  // The new replica has all rows, but its node dies before it learns that it votes.
  void move_until_promotion() {
    h.distances[joining->options.addresses.peer] = 5 * kMillisecond;
    order_move();
    wait([&] { return knows_new_voter(*leader); }, "the promotion of the learner");
    REQUIRE_FALSE(knows_new_voter(*joining));
    stop(*joining);
  }

  // The key goes into the right half of a split, and the left half moves away from a node that has missed both.
  void split_and_move_behind_back_of_leaving_node() {
    const auto is_settled = [&] { return leader->node->directory().with_orders().empty(); };
    h.run_for(kSecond);
    stop(*leaving);
    order({.kind = Request::Kind::kSplit, .range = range, .slot = sharding::key_slot("key")});
    wait([&] { return range_of("key") != range && is_settled(); }, "the split");
    h.run_for(3 * kSecond);
    order_move();
    wait([&] { return has_replica(*joining) && is_settled(); }, "the move");
    h.run_for(kSecond);
  }

  void lose(std::initializer_list<HarnessNode*> gone) {
    for (HarnessNode* node : gone) {
      lost.insert(id_of(*node));
      stop(*node);
    }
  }

  void discard_rows_of_key(HarnessNode& node) {
    REQUIRE(node.node->data_plane().store().space().discard_tablet_data(range_of("key"), "for the test"));
    node.node->replicas().at(range_of("key"))->step(consensus::Damaged{});
  }

  RangeLoss plan_of(const HarnessNode& node) {
    const auto plan = [&] { return node.node->admin().assess_loss_of_nodes(lost, {}); };
    h.run_for(5 * kSecond);
    wait([&] { return plan().has_value(); }, "a plan");
    const Losses losses = *plan();
    const auto loss = std::ranges::find(losses.ranges, range_of("key"), &RangeLoss::range);
    REQUIRE(loss != losses.ranges.end());
    return *loss;
  }

  void recover() {
    for (auto& [address, node] : h.nodes) REQUIRE(node.node->admin().declare_nodes_lost(lost));
    wait([&] { return !has_unrecorded_lost_nodes(lost, joining->node->directory()); }, "the recovery", 60 * kSecond);
  }

  void expect_key_and_no_copies() {
    wait([&] { return find_leader(range_of("key")) != nullptr && all_ready(); }, "a leader");
    for (auto& [address, node] : h.nodes) {
      CHECK(ask(node, {"GET", "key"}) == test::bulk("value"));
      wait([&] { return !has_copies(node); }, "the removal of the copies");
    }
  }

  RangeId range;
  HarnessNode* leader = nullptr;
  HarnessNode* staying = nullptr;
  HarnessNode* leaving = nullptr;  // Its replica moves to `joining`.
  HarnessNode* joining = nullptr;
  NodeId leaving_id, joining_id;
  std::set<NodeId> lost;
};
}  // namespace

TEST_CASE("a recovery keeps the rows of a new voter that still believes that it is a learner") {
  const bool has_zones = GENERATE(false, true);
  const auto restart_after = GENERATE(as<std::optional<Duration>>(), std::nullopt, 0, kMillisecond, 100 * kMillisecond);
  CAPTURE(has_zones, restart_after.value_or(kNever));
  FiveNodes cluster(has_zones);
  cluster.move_until_promotion();
  cluster.wait([&] { return !cluster.has_replica(*cluster.leaving); }, "the end of the move");
  cluster.h.run_for(kSecond);
  cluster.lose({cluster.leader, cluster.staying});
  cluster.start(*cluster.joining);
  CHECK(cluster.plan_of(*cluster.joining).survivors == std::vector{cluster.joining_id});
  cluster.recover();
  if (restart_after) {
    cluster.h.run_for(*restart_after);
    cluster.restart(*cluster.joining);
  }
  cluster.expect_key_and_no_copies();
}

TEST_CASE("the plan of a recovery names a learner as an outdated copy if all voters are lost during its move") {
  FiveNodes cluster(false);
  cluster.move_until_promotion();
  cluster.lose({cluster.leader, cluster.staying, cluster.leaving});
  cluster.start(*cluster.joining);
  const RangeLoss loss = cluster.plan_of(*cluster.joining);
  CHECK(loss.survivors == std::vector{cluster.joining_id});
  CHECK(loss.outdated_copy_ms > 0U);
  cluster.recover();
  cluster.expect_key_and_no_copies();
}

TEST_CASE("a recovery keeps the rows of a voter that waits for the vote of a removed replica") {
  FiveNodes cluster(GENERATE(false, true));
  cluster.h.run_for(kSecond);
  cluster.stop(*cluster.staying);
  cluster.order_move();
  cluster.wait([&] { return !cluster.has_replica(*cluster.leaving); }, "the end of the move");
  cluster.h.run_for(kSecond);
  cluster.lose({cluster.leader, cluster.joining});
  cluster.start(*cluster.staying);
  cluster.h.run_for(5 * kSecond);
  for (auto& [address, node] : cluster.h.nodes) REQUIRE(node.node->admin().declare_nodes_lost(cluster.lost));
  cluster.wait([&] { return cluster.find_leader(cluster.range_of("key")) != nullptr; }, "a leader", 10 * kSecond);
  cluster.expect_key_and_no_copies();
}

TEST_CASE("a removed replica leaves a copy while a range that was split from it has no quorum") {
  FiveNodes cluster(GENERATE(false, true));
  cluster.split_and_move_behind_back_of_leaving_node();
  cluster.lose({cluster.leader, cluster.staying});
  cluster.start(*cluster.leaving);
  cluster.wait([&] { return !cluster.has_replica(*cluster.leaving); }, "the removal of the replica");
  CHECK(FiveNodes::has_copies(*cluster.leaving));
  SECTION("a recovery continues with the copy") {
    CHECK(cluster.plan_of(*cluster.leaving).survivors == std::vector{cluster.leaving_id});
    cluster.recover();
  }
  SECTION("the copy is removed when the quorum is back") {
    cluster.start(*cluster.leader);
    cluster.start(*cluster.staying);
  }
  cluster.expect_key_and_no_copies();
}

TEST_CASE("a removed replica leaves a copy while the quorum of a range depends on a corrupt replica") {
  FiveNodes cluster(GENERATE(false, true));
  cluster.split_and_move_behind_back_of_leaving_node();
  cluster.lose({cluster.leader});
  cluster.discard_rows_of_key(*cluster.staying);
  cluster.h.run_for(GENERATE(as<Duration>(), 0, 2 * kSecond));  // Only after a while, its health report says so.
  cluster.start(*cluster.leaving);
  cluster.wait([&] { return !cluster.has_replica(*cluster.leaving); }, "the removal of the replica");
  cluster.h.run_for(5 * kSecond);
  CHECK(FiveNodes::has_copies(*cluster.leaving));
  SECTION("a recovery continues with the copy") {
    CHECK(cluster.plan_of(*cluster.leaving).outdated_copy_ms > 0U);
    cluster.recover();
  }
  SECTION("the copy is removed when the quorum is back") { cluster.start(*cluster.leader); }
  cluster.expect_key_and_no_copies();
}

}  // namespace cairn::server
