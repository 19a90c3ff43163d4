// What the cores tell of their steps, and the ring that keeps it.
#include "consensus/event_ring.h"
#include "group.h"

using namespace cairn;
using namespace cairn::consensus;
using namespace cairn::consensus::test;

namespace {
using StepKind = ProtocolEvent::Kind;

// Since the last call.
Group::Texts told_by(Group& g, uint64_t node, Protocol protocol) {
  Group::Texts texts;
  for (const ProtocolEvent& event : std::exchange(g.shown[node], {})) texts.push_back(text_of(event, protocol));
  return texts;
}

bool has_told(const Group::Texts& texts, const std::string& text) { return std::ranges::count(texts, text) == 1; }

std::vector<uint64_t> counts_of(const EventRing& ring) {
  std::vector<uint64_t> counts;
  for (const EventRing::Record& record : ring.records()) counts.push_back(record.count);
  return counts;
}
}  // namespace

TEST_CASE("events: a Raft election reports the pre-vote, the votes and the first commit") {
  Group g(Protocol::kRaft);
  g.elect(1);
  CHECK(told_by(g, 1, Protocol::kRaft) == Group::Texts{"asks whether it could win an election; its log ends at entry 0",
                                                       "asks for votes in term 1; its log ends at entry 0",
                                                       "has the vote of node 2", "leads term 1",
                                                       "has a quorum for term 1: all up to entry 1 is committed"});
  CHECK(told_by(g, 2, Protocol::kRaft) ==
        Group::Texts{"would vote for node 1", "votes for node 1 in term 1", "follows node 1 in term 1"});
}

TEST_CASE("events: a vote refused for a stale log, and a deposed leader's truncation, are reported") {
  Group g(Protocol::kRaft);
  g.elect(1);
  g.cut = {3};
  g.propose(1, "a");
  g.settle();
  g.cut = {1};
  g.propose(1, "lost");
  g.campaign(3);
  g.settle();
  CHECK(has_told(told_by(g, 2, Protocol::kRaft), "would not vote for node 3: stale log"));
  g.elect(2);
  g.cut.clear();
  g.retry();
  const Group::Texts deposed = told_by(g, 1, Protocol::kRaft);
  CHECK(has_told(deposed, "steps down, and is in term 2"));
  CHECK(has_told(deposed, "drops its log from entry 3 on"));
}

TEST_CASE("events: a leadership transfer and both steps of a change of the voters are reported") {
  Group g(Protocol::kRaft);
  g.elect(1);
  g.step({1}, Transfer{{4}});
  g.step({1}, Transfer{{2}});
  g.settle();
  const Group::Texts first = told_by(g, 1, Protocol::kRaft);
  CHECK(has_told(first, "cannot hand over to node 4: not a voter"));
  CHECK(has_told(first, "hands its leadership to node 2"));
  g.step({2}, ChangeConfig{group_of({1, 2, 4}).voters, {}});
  g.settle();
  const Group::Texts second = told_by(g, 2, Protocol::kRaft);
  CHECK(has_told(second, "is told by node 1 to campaign at once"));
  CHECK(has_told(second, "needs quorums of 1, 2, 4 and of 1, 2, 3 from entry 3 on"));
  CHECK(has_told(second, "has the voters 1, 2, 4 from entry 4 on; learners: none"));
}

TEST_CASE("events: both phases of Paxos, and a filled gap") {
  Group g(Protocol::kMultiPaxos);
  g.elect(1);
  g.cut = {3};
  g.propose(1, "a");
  g.settle([](const Packet&) { return true; });
  g.propose(1, "b");
  g.settle([](const Packet& packet) { return packet.to == NodeId{1}; });
  g.cut = {1};
  g.shown.clear();
  g.elect(3);
  const std::string ballot = "ballot 2.3";  // The second round, proposed by node 3.
  const Group::Texts proposer = told_by(g, 3, Protocol::kMultiPaxos), acceptor = told_by(g, 2, Protocol::kMultiPaxos);
  CHECK(has_told(proposer, "phase 1a: prepares " + ballot + ", from slot 2 on"));
  CHECK(has_told(acceptor, "phase 1b: promises node 3 " + ballot + ", and reports 1 slot"));
  CHECK(has_told(proposer, "fills 1 gap with no-ops, the first at slot 2"));
  CHECK(has_told(proposer, "phase 2a: proposes in " + ballot + " from slot 2 on, with 1 adopted value"));
  CHECK(has_told(acceptor, "phase 2b: accepts what node 3 proposes in " + ballot));
}

TEST_CASE("events: a ZAB election reports its three phases with their zxids") {
  Group g(Protocol::kZab);
  g.elect(1);
  for (const char* text : {"a", "b"}) g.propose(1, text);
  g.settle();
  g.cut = {1};
  g.shown.clear();
  g.elect(2);
  CHECK(told_by(g, 2, Protocol::kZab) ==
        Group::Texts{"asks whether it could win an election; its log ends at entry 3",
                     "discovery: proposes epoch 2; its history ends at zxid 1:2",
                     "discovery: hears that node 3 has accepted epoch 2",
                     "synchronization: sends its history up to zxid 1:2, and NEWLEADER as zxid 2:0", "leads epoch 2",
                     "has a quorum for epoch 2: all up to entry 4 is committed",
                     "broadcast: has brought a quorum to its history, up to zxid 2:0"});
  CHECK(has_told(told_by(g, 3, Protocol::kZab), "discovery: accepts epoch 2 of node 2; its history ends at zxid 1:2"));
}

TEST_CASE("events: ordinary writes and reads report no events") {
  Group g(GENERATE(Protocol::kRaft, Protocol::kMultiPaxos, Protocol::kZab));
  g.elect(1);
  g.shown.clear();
  for (uint64_t i = 1; i <= 20; ++i) {
    g.propose(1, "a");
    g.step({1}, Read{i});
    g.settle();
  }
  REQUIRE(g.data(2).size() == 20);
  CHECK(g.shown.empty());
}

TEST_CASE("events: every kind has a unique name, and a text without unfilled placeholders") {
  std::set<std::string_view> names;
  for (uint8_t number = 0; number <= static_cast<uint8_t>(StepKind::kFilled); ++number) {
    const auto kind = static_cast<StepKind>(number);
    CHECK(names.insert(facts_of(kind).name).second);
    const std::string text = text_of({kind}, Protocol::kRaft, 2);
    CHECK((!text.empty() && text.find_first_of("{}") == std::string::npos && !text.ends_with(' ')));
  }
}

TEST_CASE("events: the ring keeps the newest events, and is only one pointer while it is empty") {
  STATIC_REQUIRE(sizeof(EventRing) == sizeof(void*));
  EventRing ring;
  CHECK(ring.records().empty());
  for (uint64_t term = 1; term <= 100; ++term) ring.add({StepKind::kLeader, {}, Term{term}}, term);
  REQUIRE(ring.records().size() == EventRing::kCapacity);
  CHECK(ring.records().front().seq == 101 - EventRing::kCapacity);
  CHECK((ring.records().back().seq == 100 && ring.records().back().event.term == Term{100}));
}

TEST_CASE("events: repeated events of an outage are counted, so they do not evict its first event") {
  EventRing ring;
  ring.add({StepKind::kLeaderLost, {3}}, 0);
  for (uint64_t ms = 1; ms <= 1000; ++ms) {
    ring.add({StepKind::kPreVote}, 500 * ms);
    ring.add({StepKind::kPreVoteGranted, {2}}, 500 * ms);
  }
  ring.add({StepKind::kFollower, {2}}, 500'001);
  ring.add({StepKind::kPreVote}, 500'002);
  CHECK(counts_of(ring) == std::vector<uint64_t>{1, 1000, 1000, 1, 1});
  CHECK((ring.records()[1].first_ms == 500 && ring.records()[1].last_ms == 500'000));
}

TEST_CASE("events: repairs are summed per peer and burst, and equal trees after a repair get a new record") {
  EventRing ring;
  ring.add({StepKind::kTreesEqual, {2}}, 0);
  ring.add({StepKind::kRowsFetched, {3}}, 1, 7);
  ring.add({StepKind::kTreesEqual, {2}}, 10'000);
  ring.add({StepKind::kRowsFetched, {2}}, 10'001, 3);
  ring.add({StepKind::kRowsFetched, {2}}, 10'002, 2);
  ring.add({StepKind::kRowsFetched, {3}}, 10'003, 4);
  ring.add({StepKind::kTreesEqual, {2}}, 12'000);
  CHECK(counts_of(ring) == std::vector<uint64_t>{2, 7, 5, 4, 1});
}
