// How nodes without peer.secret agree on one, and when they stop admitting peers that lack it.
#include "server/cluster/state/generated_secret.h"

#include <algorithm>
#include <catch2/catch.hpp>
#include <cstdint>
#include <map>
#include <random>
#include <set>
#include <string>
#include <vector>

namespace cairn::server {
namespace {

struct SecretCluster {
  struct Member {
    GeneratedSecret state;
    std::map<NodeId, SecretFacts> reports = {};
  };
  std::map<NodeId, Member> nodes;
  std::set<NodeId> members;
  bool is_protected = false, is_level_high_enough = true;

  explicit SecretCluster(uint64_t count) {
    for (uint64_t id = 1; id <= count; ++id) add(NodeId{id});
  }
  void add(NodeId id, bool has_password = false) {
    nodes.emplace(id, Member{GeneratedSecret::of_new_node(has_password)});
    members.insert(id);
  }
  void step(NodeId id) {
    Member& node = nodes.at(id);
    node.state.follow(
        {id, members, node.reports, is_level_high_enough, is_protected, true, "secret of " + std::to_string(id.value)});
  }
  void report(NodeId from, NodeId to) {
    if (from != to) nodes.at(to).reports[from] = nodes.at(from).state.facts(members);
  }
  void restart(NodeId id) { nodes.at(id) = {GeneratedSecret::decode(nodes.at(id).state.encode())}; }
  void settle(const std::set<NodeId>& running) {
    for (size_t round = 0; round < 6; ++round) {
      for (const NodeId from : running) {
        step(from);
        for (const NodeId to : running) report(from, to);
      }
    }
  }
  bool admits_strangers(NodeId id) const { return nodes.at(id).state.accepted({}).front().empty(); }
  bool can_connect(NodeId a, NodeId b) const {
    const std::vector<std::string> first = nodes.at(a).state.accepted({}), second = nodes.at(b).state.accepted({});
    return std::ranges::find_first_of(first, second) != first.end();
  }
};

TEST_CASE("generated secret: in any order of reports, restarts and passwords, members can always connect") {
  for (uint32_t seed = 1; seed <= 300; ++seed) {
    INFO("seed " << seed);
    std::mt19937 random(seed);
    SecretCluster cluster(1 + seed % 5);
    const auto any = [&] { return NodeId{1 + random() % cluster.members.size()}; };
    for (int turn = 0; turn < 150; ++turn) {
      const uint64_t choice = random() % 20;
      if (choice == 0) cluster.is_protected = !cluster.is_protected;
      if (choice == 1) cluster.restart(any());
      const NodeId from = any(), to = any();
      choice < 8 ? cluster.step(from) : cluster.report(from, to);
      REQUIRE(cluster.can_connect(from, to));
    }
    cluster.is_protected = true;
    cluster.settle(cluster.members);
    for (const NodeId id : cluster.members) {
      REQUIRE(!cluster.admits_strangers(id));
      REQUIRE(cluster.nodes.at(id).state.facts(cluster.members).secret.empty());
    }
  }
}

TEST_CASE("generated secret: the port waits only for a member that has never had the secret") {
  SecretCluster cluster(3);
  const std::set<NodeId> majority{NodeId{1}, NodeId{2}};
  const bool was_there = GENERATE(false, true);
  cluster.settle(was_there ? cluster.members : majority);
  cluster.restart(NodeId{1});
  cluster.is_protected = true;
  cluster.settle(majority);
  CHECK(cluster.admits_strangers(NodeId{1}) == !was_there);
  CHECK(cluster.can_connect(NodeId{1}, NodeId{3}));
}

TEST_CASE("generated secret: a new node with a password admits no stranger, unless it joins the previous release") {
  SecretCluster cluster(0);
  cluster.is_protected = true;
  cluster.add(NodeId{1}, true);
  CHECK(cluster.nodes.at(NodeId{1}).state.accepted({"word"}) == std::vector<std::string>{"requirepass word"});
  cluster.step(NodeId{1});
  cluster.add(NodeId{2}, true);
  cluster.step(NodeId{1});
  CHECK(!cluster.admits_strangers(NodeId{1}));
  cluster.is_level_high_enough = false;
  cluster.step(NodeId{2});
  CHECK(cluster.admits_strangers(NodeId{2}));
}

}  // namespace
}  // namespace cairn::server
