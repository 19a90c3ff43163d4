// The rules of "Paxos Made Simple" and of Flexible Paxos.
#include "consensus/multipaxos/multipaxos.h"

#include "consensus/multipaxos/slot_value.h"
#include "group.h"

using namespace cairn;
using namespace cairn::consensus;
using namespace cairn::consensus::test;

namespace {
// Loses the accepts that carry `text` on their way to `to`.
auto accept_of(const std::string& text, uint64_t to) {
  return [text, to](const Packet& packet) {
    const auto* accept = std::get_if<AppendRequest>(&packet.message);
    return accept != nullptr && packet.to.value == to &&
           std::ranges::any_of(accept->entries, [&](const Entry& slot) { return slot.payload.view() == text; });
  };
}
}  // namespace

TEST_CASE("Paxos: phase 1 runs once for all slots, and the ballots of two proposers differ") {
  Group g(Protocol::kMultiPaxos);
  g.elect(1);
  for (const char* text : {"a", "b", "c"}) g.propose(1, text);
  g.settle();
  CHECK(g.phases == Group::Texts{"phase 1: prepare", "phase 2: 0 values adopted, 0 gaps filled"});
  CHECK(ballot_after({}, {1}) != ballot_after({}, {2}));
  CHECK(ballot_after(ballot_after({}, {2}), {1}) > ballot_after({}, {2}));
}

TEST_CASE("Paxos: a promise waits for the disk", "[paxos-promise-before-sync]") {
  Group g(Protocol::kMultiPaxos);
  g.slow_disks = {2, 3};
  g.campaign(1);
  g.settle();
  CHECK(g.core(1).role() == Role::kCandidate);
  g.slow_disks.clear();
  g.settle();
  CHECK(g.core(1).may_propose());
}

TEST_CASE("Paxos: a proposer that knows less than the others learns it in phase 1, page by page") {
  Group g(Protocol::kMultiPaxos, group_of({1, 2, 3}), {.message_bytes_max = 1});
  g.elect(1);
  g.cut = {3};
  for (const char* text : {"a", "b", "c"}) g.propose(1, text);
  g.settle();
  g.cut = {1};
  g.elect(3);
  CHECK(g.data(3) == Group::Texts{"a", "b", "c"});
}

TEST_CASE("Paxos: of the values for a slot, the one with the highest ballot is proposed again",
          "[paxos-picks-lowest]") {
  Group g(Protocol::kMultiPaxos);
  g.elect(1);
  g.cut = {1};
  g.propose(1, "old");
  g.propose(1, "older");
  g.elect(2);
  g.propose(2, "new");
  g.settle(
      [](const Packet& packet) { return packet.to == NodeId{2}; });  // 3 has it, and nobody knows that it is chosen
  g.cut = {2};
  g.restart(1);
  g.elect(1);
  CHECK(g.data(1) == Group::Texts{"new"});
}

TEST_CASE("Paxos: an acceptor does not take its value of an older ballot for the chosen one",
          "[paxos-learns-any-ballot]") {
  Group g(Protocol::kMultiPaxos);
  g.elect(1);
  g.cut = {1};
  g.propose(1, "lost");
  const LogIndex contested = g.proposed.index;
  g.elect(2);
  REQUIRE(g.core(2).commit_index() == contested);
  // Node 1 hears that the slot is chosen before it gets the new value.
  const Term ballot = g.core(2).term();
  g.step({1}, Received{{2}, AppendRequest{ballot, contested, ballot, contested, 0, {}}});
  REQUIRE(g.core(1).leader() == NodeId{2});
  CHECK(g.data(1) == g.data(2));
}

TEST_CASE("Paxos: two slots commit although different acceptors accept each of them") {
  Group g(Protocol::kMultiPaxos);
  g.elect(1);
  g.propose(1, "a");
  g.propose(1, "b");
  g.settle([](const Packet& packet) {
    return accept_of("a", 3)(packet) || accept_of("b", 2)(packet) ||
           (is<AppendReply>(packet) && !std::get<AppendReply>(packet.message).ok);
  });
  CHECK(g.data(1) == Group::Texts{"a", "b"});
}

TEST_CASE("Paxos: a new leader fills a gap with a no-op, and the entries after the gap are not applied") {
  Group g(Protocol::kMultiPaxos);
  g.elect(1);
  g.cut = {3};
  g.propose(1, "a");
  g.propose(1, "b");
  g.settle(accept_of("a", 2));
  REQUIRE(g.node({2}).durable.slots.rbegin()->second.payload.view() == "b");
  g.cut = {1};
  g.elect(2);
  CHECK(g.phases.back() == "phase 2: 1 values adopted, 1 gaps filled");
  g.propose(2, "c");
  g.settle();
  g.cut.clear();
  g.retry();
  g.retry();
  for (const uint64_t id : {1, 2, 3}) CHECK(g.data(id) == Group::Texts{"c"});
}

TEST_CASE("Paxos: an acceptor stores only a bounded window of slots after a gap") {
  Group g(Protocol::kMultiPaxos, group_of({1, 2, 3}), {.inflight_messages_max = 1000});
  g.elect(1);
  const size_t before = g.node({2}).durable.slots.size();
  for (uint64_t i = 0; i < 2 * MultiPaxos::kWindow; ++i) g.propose(1, std::to_string(i));
  g.settle([](const Packet& packet) { return accept_of("0", 2)(packet) || packet.to != NodeId{2}; });
  CHECK(g.node({2}).durable.slots.size() - before == MultiPaxos::kWindow - 1);
}

TEST_CASE("Paxos: a leader keeps a chosen entry until a quorum has the log up to there without a gap") {
  Group g(Protocol::kMultiPaxos);
  g.elect(1);
  g.propose(1, "a");
  g.propose(1, "b");
  g.settle([](const Packet& packet) { return accept_of("a", 3)(packet) || accept_of("b", 2)(packet); });
  REQUIRE(g.data(1) == Group::Texts{"a", "b"});
  const LogIndex chosen = g.core(1).commit_index();
  g.step({1}, Compact{chosen});
  CHECK(g.core(1).first_index() == chosen);
  g.cut = {3};
  g.retry();
  g.retry();
  CHECK(g.data(2) == Group::Texts{"a", "b"});
  g.step({1}, Compact{chosen});
  CHECK(g.core(1).first_index() == chosen.next());
}

TEST_CASE("Paxos: a learner whose promise is needed sends a snapshot if it has compacted what the candidate lacks") {
  Group g(Protocol::kMultiPaxos);
  g.elect(1);
  g.step({1}, ChangeConfig{group_of({1, 2, 3}).voters, group_of({4}).voters});
  g.settle();
  g.cut = {3};
  g.propose(1, "a");
  const LogIndex chosen = g.proposed.index;
  g.step({1}, ChangeConfig{group_of({1, 2, 4}).voters, {}});
  // Only node 2 accepts the change, and only node 4 learns that "a" is chosen.
  g.settle([&](const Packet& packet) {
    if (const auto* reply = std::get_if<AppendReply>(&packet.message)) return reply->match > chosen;
    const auto* accept = std::get_if<AppendRequest>(&packet.message);
    return accept != nullptr && (packet.to == NodeId{2} ? accept->commit >= chosen : accept->prev_index >= chosen);
  });
  g.cut = {1};
  const Term ballot = g.core(1).term();
  g.step({4}, Received{{1}, AppendRequest{ballot, chosen, ballot, chosen, 0, {}}});
  g.settle();
  g.step({4}, Compact{chosen});
  REQUIRE(g.core(4).first_index() == chosen.next());
  REQUIRE(g.core(2).commit_index() < chosen);
  g.campaign(2);
  g.settle();
  CHECK(g.core(2).role() != Role::kLeader);
  CHECK(g.snapshots_needed > 0);
}

TEST_CASE("Paxos: of two proposers that duel, one leads") {
  Group g(Protocol::kMultiPaxos);
  g.step({1}, Campaign{});
  g.step({2}, Campaign{});
  // Neither hears the other's pre-vote, so neither yields.
  g.settle([](const Packet& packet) { return is<VoteRequest>(packet) && packet.to != NodeId{3}; });
  CHECK(g.core(2).may_propose());
  CHECK(g.core(1).leader() == NodeId{2});
}

TEST_CASE("Paxos: with a write quorum of two in five, an election needs four promises") {
  Group g(Protocol::kMultiPaxos, group_of({1, 2, 3, 4, 5}), {.accept_quorum = 2});
  g.elect(1);
  g.cut = {3, 4, 5};
  g.propose(1, "a");
  g.settle();
  REQUIRE(g.data(1) == Group::Texts{"a"});
  g.cut = {1, 2};
  g.campaign(3);
  g.settle();
  CHECK(g.core(3).role() != Role::kLeader);
  g.cut = {1};
  g.elect(3);
  CHECK(g.data(3) == Group::Texts{"a"});
}
