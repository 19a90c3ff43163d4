// What ReplicatedLog promises, asked of every protocol. random_cluster_test.cc asks the same at random.
#include "group.h"

using namespace cairn;
using namespace cairn::consensus;
using namespace cairn::consensus::test;

namespace {
struct Conformance {
  Conformance() { g.elect(1); }
  Group g{GENERATE(Protocol::kRaft, Protocol::kMultiPaxos, Protocol::kZab)};
};

// Node 1 has a change of voters that the dead node 2 has overwritten on the learner 4 alone. All nodes support node 4.
struct LearnerAhead {
  LearnerAhead() {
    g.elect(1);
    g.step({1}, ChangeConfig{group_of({1, 2, 3}).voters, group_of({4}).voters});
    g.settle();
    g.cut = {2, 3};
    g.step({1}, ChangeConfig{group_of({1, 2, 4}).voters, {}});
    g.settle();
    g.restart(1);
    g.cut = {1};
    g.campaign(2);
    g.settle([](const Packet& packet) { return packet.to.value == 3 && is<AppendRequest>(packet); });
    g.stop({2});
    g.cut = {};
    for (auto& [id, node] : g.nodes) node->links.peers[{4}].granted = {1};
    g.node({4}).links.peers[{2}].reachable = false;
  }

  // The first campaign tells node 1 the newest term.
  void elect_learner(const std::function<bool(const Packet&)>& lost) {
    for (int attempt = 0; attempt < 2 && g.core(3).leader() != NodeId{4}; ++attempt) {
      g.campaign(1);
      g.settle(lost);
    }
    REQUIRE(g.core(3).leader() == NodeId{4});
  }

  bool a_voter_comes_to_serve() {
    for (int round = 0; round < 20; ++round) {
      g.now += g.options.election_timeout;
      for (const uint64_t id : {1, 3, 4}) {
        g.step({id}, TimeReached{});
        g.settle();
      }
    }
    return g.core(1).may_propose() || g.core(3).may_propose();
  }

  Group g{GENERATE(Protocol::kRaft, Protocol::kZab)};
};
}  // namespace

TEST_CASE_METHOD(Conformance,
                 "all replicas apply the leader's proposals in order, and a follower's proposal is refused") {
  g.propose(2, "no");
  CHECK_FALSE(g.proposed.accepted);
  g.propose(1, "a");
  g.propose(1, "b");
  g.settle();
  for (const uint64_t id : {1, 2, 3}) {
    CHECK(g.data(id) == Group::Texts{"a", "b"});
    CHECK(g.core(id).leader() == NodeId{1});
  }
}

TEST_CASE_METHOD(Conformance, "nothing is committed before a majority has it on disk", "[append-ack-before-sync]") {
  g.slow_disks = GENERATE(std::set<uint64_t>{2, 3}, std::set<uint64_t>{1, 3});
  g.propose(1, "a");
  g.settle();
  CHECK(g.data(1).empty());
  g.slow_disks.erase(3);
  g.settle();
  CHECK(g.data(1) == Group::Texts{"a"});
}

TEST_CASE_METHOD(Conformance, "what is committed outlives the leader and a restart of the others") {
  g.cut = {3};
  g.propose(1, "a");
  g.settle([](const Packet& packet) { return packet.to == NodeId{2} && is<Commit>(packet); });
  REQUIRE(g.data(1) == Group::Texts{"a"});
  g.stop({1});
  g.cut.clear();
  g.restart(2);
  g.restart(3);
  g.elect(2);
  CHECK(g.data(3) == Group::Texts{"a"});
}

TEST_CASE_METHOD(Conformance, "an entry that only the lost leader knows to be committed survives the next election",
                 "[stale-log-elected][paxos-ignores-promises][paxos-ignores-own-slots][paxos-forgets-slots]") {
  g.cut = {3};
  g.propose(1, "a");
  g.settle([&](const Packet& packet) { return packet.to == NodeId{2} && !g.data(1).empty(); });
  REQUIRE(g.data(1) == Group::Texts{"a"});
  REQUIRE(g.data(2).empty());
  g.cut = {1};
  if (GENERATE(false, true)) g.restart(2);
  // Node 2 has the only other replica of the entry. Raft and ZAB refuse to elect node 3, and Paxos tells it the entry.
  if (GENERATE(false, true)) g.campaign(3);
  g.settle();
  if (!g.core(3).may_propose()) g.elect(2);
  CHECK(g.data(3) == Group::Texts{"a"});
}

TEST_CASE_METHOD(Conformance, "a leader that is cut off commits and confirms nothing, and then follows") {
  g.cut = {1};
  g.propose(1, "lost");
  g.step({1}, Read{7});
  g.elect(2);
  g.propose(2, "kept");
  g.settle();
  CHECK(g.reads.empty());
  g.cut.clear();
  g.retry();
  g.retry();
  REQUIRE(g.reads.size() == 1);
  CHECK_FALSE(g.reads[0].ok);
  CHECK(g.data(1) == Group::Texts{"kept"});
}

TEST_CASE_METHOD(Conformance, "a read is confirmed at the commit index only after a round of messages") {
  g.propose(1, "a");
  g.settle();
  g.step({1}, Read{7});
  CHECK(g.reads.empty());
  g.settle();
  REQUIRE(g.reads.size() == 1);
  CHECK((g.reads[0].ok && g.reads[0].index == g.core(1).commit_index()));
}

TEST_CASE_METHOD(Conformance, "a leader that has been replaced unawares confirms no stale read",
                 "[readindex-without-round]") {
  g.cut = {1};
  g.elect(2);
  g.propose(2, "new");
  g.settle();
  REQUIRE(g.data(2) == Group::Texts{"new"});
  REQUIRE(g.core(1).role() == Role::kLeader);
  g.step({1}, Read{7});
  g.settle();
  g.cut.clear();
  g.retry();
  g.retry();
  REQUIRE(g.reads.size() == 1);
  CHECK_FALSE(g.reads[0].ok);
}

// In Paxos no two candidates have the same term.
TEST_CASE("of two candidates for one term, only one becomes the leader",
          "[vote-twice][zab-epoch-not-accepted][zab-epoch-given-twice]") {
  Group g(GENERATE(Protocol::kRaft, Protocol::kZab));
  g.step({1}, Campaign{});
  g.step({3}, Campaign{});
  // The candidates reach only node 2, and no append tells anybody that the term has a leader.
  g.settle([](const Packet& packet) {
    return (packet.from != NodeId{2} && packet.to != NodeId{2}) || is<AppendRequest>(packet);
  });
  REQUIRE(g.node({1}).durable.hard.voted_for == NodeId{1});
  REQUIRE(g.node({3}).durable.hard.voted_for == NodeId{3});
  REQUIRE(g.core(1).term() == g.core(3).term());
  CHECK((g.core(1).role() == Role::kLeader) != (g.core(3).role() == Role::kLeader));
}

TEST_CASE_METHOD(Conformance, "a lease does not count a follower that has restarted and may vote for another leader",
                 "[lease-counts-restarted-follower]") {
  g.node({2}).links.peers[{1}].granted = {1};
  PeerLiveness& link = g.node({1}).links.peers[{2}];
  link = {.incarnation = g.node({2}).incarnation, .granted = {}, .held = {1}, .held_until = kNever, .reachable = true};
  g.propose(1, "old");
  g.settle();
  REQUIRE(g.core(1).may_serve(g.now));

  // The link supports node 1 again after the restart, but no append reminds the replica of its promise.
  g.cut = {1};
  g.restart(2);
  link.incarnation = g.node({2}).incarnation;
  g.elect(3);
  g.propose(3, "new");
  g.settle();
  REQUIRE(g.data(3) == Group::Texts{"old", "new"});
  CHECK_FALSE(g.core(1).may_serve(g.now));
}

TEST_CASE_METHOD(Conformance, "only a trusted witness in the leader's own term confirms it", "[witness-term-ignored]") {
  const auto witness_of = [&](uint64_t id) {
    return Witness{*g.core(1).configuration().find({id}), g.node({id}).incarnation, g.core(id).term(), 7};
  };
  const auto confirms = [&](uint64_t leader, const Witness& witness) {
    return g.core(leader).confirmed_round({&witness, 1}) == 7;
  };
  CHECK(confirms(1, witness_of(2)));
  CHECK_FALSE(confirms(1, witness_of(1)));
  CHECK_FALSE(confirms(3, witness_of(2)));
  Witness other_replica = witness_of(2);
  other_replica.member.replica = other_replica.member.replica.next();
  CHECK_FALSE(confirms(1, other_replica));

  g.cut = {1};
  g.restart(2);
  CHECK_FALSE(confirms(1, witness_of(2)));
  g.elect(3);
  REQUIRE(g.core(1).role() == Role::kLeader);
  CHECK_FALSE(confirms(1, witness_of(3)));
}

TEST_CASE_METHOD(Conformance, "witnesses confirm a joint configuration only with both quorums") {
  const auto witness_of = [&](uint64_t id, uint64_t round) {
    return Witness{*g.core(1).configuration().find({id}), g.node({id}).incarnation, g.core(id).term(), round};
  };
  g.step({1}, ChangeConfig{group_of({1, 2}).voters, {}});
  REQUIRE(g.core(1).configuration().joint());
  CHECK(g.core(1).confirmed_round(std::vector{witness_of(3, 9)}) == 0);
  CHECK(g.core(1).confirmed_round(std::vector{witness_of(3, 9), witness_of(2, 4)}) == 4);
}

TEST_CASE_METHOD(Conformance, "a leadership transfer keeps an entry that was not yet committed") {
  g.propose(1, "a");
  g.step({1}, Transfer{{3}});
  CHECK_FALSE(g.core(1).may_propose());
  g.settle();
  CHECK(g.core(3).may_propose());
  CHECK(g.data(3) == Group::Texts{"a"});
}

TEST_CASE_METHOD(Conformance,
                 "a leader that has just been elected can hand over to a follower despite the promises of the others") {
  for (const uint64_t id : {1, 3}) g.node({id}).links.peers[{2}].granted = {1};
  g.step({1}, Transfer{{2}});
  g.settle([](const Packet& packet) { return packet.to.value == 2 && is<AppendReply>(packet); });
  REQUIRE(g.core(3).commit_index() < g.core(2).status().last_index);
  g.step({3}, Received{{2}, TimeoutNow{g.core(2).term()}});
  g.stop({2});
  g.settle();
  CHECK(g.core(3).may_propose());
}

TEST_CASE_METHOD(Conformance, "a late order to campaign does not break the lease of a later leader") {
  g.step({1}, Transfer{{3}});
  REQUIRE(std::ranges::any_of(g.network, is<TimeoutNow>));
  const TimeoutNow late{g.core(1).term()};
  g.cut = {3};
  g.settle();
  g.restart(1);
  g.node({1}).links.peers[{2}].granted = {1};
  g.node({2}).links.peers[{1}] = {
      .incarnation = g.node({1}).incarnation, .granted = {}, .held = {1}, .held_until = kNever, .reachable = true};
  g.elect(2);
  REQUIRE(g.core(2).may_serve(g.now));

  g.cut = {2};
  g.step({3}, Received{{1}, late});
  g.settle();
  CHECK(g.core(2).may_serve(g.now));
  CHECK_FALSE(g.core(3).may_propose());
}

TEST_CASE_METHOD(Conformance, "after a change of the voters, the new voters commit without the removed ones") {
  g.propose(1, "a");
  g.step({1}, ChangeConfig{group_of({3, 4, 5}).voters, {}});
  REQUIRE(g.proposed.accepted);
  g.settle();
  CHECK(g.core(1).role() == Role::kFollower);
  g.stop({1});
  g.stop({2});
  for (const uint64_t id : {3, 4, 5}) g.restart(id);
  g.elect(4);
  g.propose(4, "b");
  g.settle();
  CHECK(g.data(5) == Group::Texts{"a", "b"});
  CHECK(g.core(5).configuration() == group_of({3, 4, 5}));
}

TEST_CASE_METHOD(Conformance, "while the voters change, the old and the new majority do not commit apart",
                 "[joint-one-majority]") {
  g.step({1}, ChangeConfig{group_of({1, 2, 3}).voters, group_of({4, 5}).voters});
  g.settle();
  g.cut = {2, 3};
  g.step({1}, ChangeConfig{group_of({1, 4, 5}).voters, {}});
  REQUIRE(g.proposed.accepted);
  g.propose(1, "by the new voters");
  REQUIRE(g.proposed.accepted);
  g.settle();
  g.cut = {1, 4, 5};
  g.elect(2);
  g.propose(2, "by the old voters");
  g.settle();
  CHECK(g.data(2) == Group::Texts{"by the old voters"});
  CHECK(g.data(1).empty());
}

TEST_CASE_METHOD(
    Conformance,
    "two of three voters elect a leader although only a learner knows that a membership change was abandoned",
    "[learner-never-campaigns]") {
  g.step({1}, ChangeConfig{group_of({1, 2, 3}).voters, group_of({4}).voters});
  g.settle();
  g.cut = {2, 3};
  g.step({1}, ChangeConfig{group_of({1, 2, 4}).voters, {}});
  REQUIRE(g.proposed.accepted);
  g.settle();
  g.restart(1);
  g.cut = {1};
  g.campaign(2);
  g.settle([](const Packet& packet) { return packet.to.value == 3 && is<AppendRequest>(packet); });
  REQUIRE(g.core(2).role() == Role::kLeader);
  g.stop({2});
  g.cut = {};
  const auto serves = [&](uint64_t id) { return g.core(id).may_propose(); };
  for (const uint64_t id : {3, 1, 3, 1}) {
    if (serves(1) || serves(3)) break;
    g.campaign(id);
    g.settle();
  }
  CHECK((serves(1) || serves(3)));
  CHECK(g.core(4).role() == Role::kFollower);
}

TEST_CASE_METHOD(LearnerAhead,
                 "a voter becomes leader after an elected learner loses its quorum before its first commit") {
  elect_learner([&](const Packet& packet) {
    const auto* reply = std::get_if<AppendReply>(&packet.message);
    return packet.from.value == 1 && reply != nullptr && reply->ok;
  });
  REQUIRE(g.core(4).role() == Role::kLeader);
  g.cut = {1};
  g.node({1}).links.peers[{4}].granted = {};
  g.node({4}).links.peers[{1}].reachable = false;
  g.step({1}, LivenessChanged{{4}});
  g.step({4}, LivenessChanged{{1}});
  g.now += g.options.election_timeout;
  g.step({4}, TimeReached{});
  g.settle();
  REQUIRE(g.core(4).role() == Role::kFollower);
  g.cut = {};
  g.node({4}).links.peers[{1}].reachable = true;
  g.step({4}, LivenessChanged{{1}});
  CHECK(a_voter_comes_to_serve());
}

TEST_CASE_METHOD(LearnerAhead, "a late pre-vote does not stop an elected learner from handing over to a voter") {
  elect_learner(is<TimeoutNow>);
  REQUIRE(g.core(4).role() == Role::kFollower);
  g.step({4}, Received{{1}, VoteRequest{g.core(4).term().next(), {}, {}, {2}, true, false}});
  g.network.clear();
  CHECK(a_voter_comes_to_serve());
}

TEST_CASE_METHOD(Conformance, "the new voters go on though none of them has heard that the change is complete") {
  g.step({1}, ChangeConfig{group_of({1, 2, 3}).voters, group_of({4}).voters});
  g.settle();
  g.step({1}, ChangeConfig{group_of({1, 3, 4}).voters, {}});
  REQUIRE(g.proposed.accepted);
  const LogIndex complete = g.proposed.index.next();
  g.settle([&](const Packet& packet) {
    const auto* append = std::get_if<AppendRequest>(&packet.message);
    const auto* commit = std::get_if<Commit>(&packet.message);
    return (append != nullptr && append->commit >= complete) || (commit != nullptr && commit->index >= complete);
  });
  REQUIRE(g.core(1).commit_index() == complete);
  REQUIRE(g.core(4).commit_index() < complete);
  g.stop({1});
  g.stop({2});
  g.elect(4);
  CHECK(g.core(3).configuration() == group_of({1, 3, 4}));
}

TEST_CASE_METHOD(Conformance, "a follower behind the log gets a snapshot, and then entries") {
  g.cut = {3};
  g.propose(1, "a");
  g.settle();
  g.step({1}, Compact{g.core(1).commit_index()});
  g.cut.clear();
  g.retry();
  REQUIRE(g.snapshots_needed == 1);
  REQUIRE(g.snapshot({1}, {3}));
  g.propose(1, "b");
  g.settle();
  g.restart(3);
  CHECK(g.data(3) == Group::Texts{"a", "b"});
}

TEST_CASE_METHOD(Conformance, "a follower that has lost entries unawares counts again only after it has been told") {
  const LogImage before = g.node({3}).durable;
  const LogIndex applied = g.node({3}).applied;
  g.propose(1, "a");
  g.settle();
  g.stop({3});
  Node& forgetful = g.node({3});
  forgetful.durable = before;
  forgetful.handed = forgetful.logged = forgetful.applied = applied;
  std::erase_if(forgetful.machine, [&](const Entry& entry) { return entry.index > applied; });
  g.restart(3);
  const auto is_counted = [&] { return std::ranges::none_of(g.core(1).status().peers, &PeerStatus::suspect); };

  g.propose(1, "b");
  g.settle(is<LostEntries>);
  CHECK(g.data(3) == Group::Texts{"a", "b"});
  CHECK_FALSE(is_counted());
  for (int i = 0; i < 4; ++i) g.retry();
  CHECK(is_counted());
  CHECK_FALSE(g.core(3).suspect());
}

TEST_CASE_METHOD(Conformance, "a replica that has lost its log counts for a quorum only after it has caught up") {
  g.stop({3});
  g.node({3}).damage_log();
  g.restart(3);
  g.cut = {2};
  g.propose(1, "a");
  g.settle();
  CHECK(g.data(1).empty());
  g.cut.clear();
  for (int i = 0; i < 3; ++i) g.retry();
  CHECK_FALSE(g.core(3).suspect());
  CHECK(g.data(3) == Group::Texts{"a"});
}
