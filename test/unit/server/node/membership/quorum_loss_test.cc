// What a forced recovery makes of the replicas that have survived.
#include <catch2/catch.hpp>

#include "server/cluster/planner/quorum_loss_planner.h"
#include "server/ranges/retained_copies.h"
#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {
using test::HarnessNode;

// Five nodes without a standby zone. The range of "key" has three replicas, and its last replica is about to move.
class MovingRange : public test::TestCluster {
 protected:
  explicit MovingRange(bool has_zones)
      : TestCluster({.nodes = 5}, [has_zones](size_t index, NodeOptions& options) {
          if (has_zones) options.zone = "zone" + std::to_string(index);
        }) {
    REQUIRE(ask(*nodes[0], {"SET", "key", "value"}) == "+OK\r\n");
    range = range_of("key");
    HarnessNode* leader = &leader_of("key");
    staying.push_back(leader);
    for (HarnessNode* node : nodes) {
      if (!node->node->replicas().contains(range)) {
        joining = node;
      } else if (node != leader && staying.size() < 2) {
        staying.push_back(node);
      } else if (node != leader) {
        leaving = node;
      }
    }
  }

  static NodeId id_of(const HarnessNode& node) { return node.node->identity().node; }
  bool knows_as_voter(const HarnessNode& node, NodeId voter) const {
    return node.node->replicas().at(range)->core().configuration().is_voter(voter);
  }

  // The new replica has all rows, but its node dies before it learns that it votes. The move ends without it.
  void finish_move_without_new_voter() {
    const NodeId voter = id_of(*joining);
    h.distances[joining->options.addresses.peer] = 5 * kMillisecond;
    first_running().admin().submit_operator_request(
        {.kind = Request::Kind::kMove, .range = range, .node = voter, .from = id_of(*leaving)}, false,
        [](const std::string&) {});
    wait([&] { return knows_as_voter(*staying[0], voter); }, "the promotion of the learner");
    REQUIRE_FALSE(knows_as_voter(*joining, voter));
    stop(*joining);
    wait([&] { return !leaving->node->replicas().contains(range); }, "the end of the move");
    h.run_for(kSecond);
  }

  std::set<NodeId> lose_other_voters() {
    std::set<NodeId> lost;
    for (HarnessNode* node : staying) {
      lost.insert(id_of(*node));
      stop(*node);
    }
    return lost;
  }

  std::vector<NodeId> survivors_in_plan(const std::set<NodeId>& lost) {
    const auto plan = [&] { return joining->node->admin().assess_loss_of_nodes(lost, {}); };
    h.run_for(5 * kSecond);
    wait([&] { return bool(plan()); }, "a plan");
    const Losses losses = *plan();
    const auto loss = std::ranges::find(losses.ranges, range, &RangeLoss::range);
    REQUIRE(loss != losses.ranges.end());
    return loss->survivors;
  }

  void recover(const std::set<NodeId>& lost) {
    for (auto& [address, node] : h.nodes) REQUIRE(node.node->admin().declare_nodes_lost(lost));
    wait([&] { return !has_unrecorded_lost_nodes(lost, joining->node->directory()); }, "the recovery", 60 * kSecond);
  }

  RangeId range;
  std::vector<HarnessNode*> staying;  // The first one leads.
  HarnessNode* leaving = nullptr;
  HarnessNode* joining = nullptr;
};

struct NewVoterSurvivesAlone : MovingRange {
  NewVoterSurvivesAlone(bool has_zones, std::optional<Duration> restart_after) : MovingRange(has_zones) {
    finish_move_without_new_voter();
    const std::set<NodeId> lost = lose_other_voters();
    start(*joining);
    h.run_for(kSecond);
    CHECK(survivors_in_plan(lost) == std::vector{id_of(*joining)});
    recover(lost);
    if (restart_after) {
      h.run_for(*restart_after);
      restart(*joining);
    }
    wait([&] { return find_leader(range_of("key")) != nullptr; }, "a leader");
  }
};
}  // namespace

TEST_CASE("a recovery keeps the rows of a new voter that still believes that it is a learner") {
  const bool has_zones = GENERATE(false, true);
  const auto restart_after = GENERATE(as<std::optional<Duration>>(), std::nullopt, 0, kMillisecond, 100 * kMillisecond);
  CAPTURE(has_zones, restart_after.value_or(kNever));
  NewVoterSurvivesAlone cluster(has_zones, restart_after);
  cluster.wait_until_ready();
  for (auto& [address, node] : cluster.h.nodes) {
    CHECK(cluster.ask(node, {"GET", "key"}) == test::bulk("value"));
    cluster.wait([&] { return node.node->data_plane().ranges().retained_copies().all().empty(); }, "no copy is left");
  }
}

}  // namespace cairn::server
