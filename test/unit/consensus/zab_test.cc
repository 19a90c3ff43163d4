// The rules of ZAB's paper, and the orders of writes that ZooKeeper has broken.
#include "group.h"

using namespace cairn;
using namespace cairn::consensus;
using namespace cairn::consensus::test;

namespace {
// 3 wins the election. Then 2 gets "a" and "b", which are committed, before 3's new epoch reaches it.
void overtake(Group& g) {
  g.elect(1);
  g.campaign(3);
  std::vector<Packet> held;
  g.settle([&](const Packet& packet) {
    if (is<NewEpoch>(packet)) held.push_back(packet);
    return is<NewEpoch>(packet) || packet.to == NodeId{1};
  });
  g.cut = {3};
  g.propose(1, "a");
  g.propose(1, "b");
  g.settle();
  REQUIRE(g.data(1) == Group::Texts{"a", "b"});
  g.cut = {1};
  g.step({2}, Removed{{1}});
  g.network = held;
}
}  // namespace

TEST_CASE("ZAB: an election goes through discovery, synchronization and broadcast") {
  Group g(Protocol::kZab);
  g.elect(1);
  CHECK(g.phases == Group::Texts{"discovery", "synchronization", "broadcast, from zxid 1:0"});
}

TEST_CASE("ZAB: a prospective leader adopts the most recent history in its quorum",
          "[zab-keeps-own-history][zab-history-in-part]") {
  Group g(Protocol::kZab, group_of({1, 2, 3}), {.message_bytes_max = 1});
  overtake(g);
  g.settle();
  CHECK(g.data(3) == Group::Texts{"a", "b"});
  CHECK(g.core(3).may_propose());
  CHECK(std::ranges::count(g.phases, "discovery: takes over a better history") == 1);
}

TEST_CASE("ZAB: a COMMIT reaches followers without a further proposal, and commits no other history") {
  Group g(Protocol::kZab);
  g.elect(1);
  g.propose(1, "a");
  g.settle([](const Packet& packet) {
    return is<AppendRequest>(packet) && std::get<AppendRequest>(packet.message).entries.empty();
  });
  CHECK(g.data(2) == Group::Texts{"a"});

  g.cut = {1};
  g.propose(1, "lost");
  g.elect(2);
  g.cut.clear();
  const Term epoch = g.core(2).term();
  g.step({1}, Received{{2}, AppendRequest{epoch, g.core(2).last_index(), epoch, {}, 0, {}}});
  g.step({1}, Received{{2}, Commit{epoch, g.core(2).commit_index()}});
  CHECK(g.data(1) == Group::Texts{"a"});
}

TEST_CASE("ZAB: a new epoch is acknowledged only once it is durable", "[zab-epoch-before-sync]") {
  Group g(Protocol::kZab);
  g.slow_disks = {2, 3};
  g.campaign(1);
  g.settle();
  CHECK(g.phases == Group::Texts{"discovery"});
}

// ZOOKEEPER-3911, 4646, 4785
TEST_CASE("ZAB: NEWLEADER is acknowledged only once the history before it is durable") {
  Group g(Protocol::kZab);
  g.elect(1);
  g.cut = {3};
  g.propose(1, "a");
  g.settle();
  g.cut = {1};
  g.campaign(2);
  g.settle([&](const Packet& packet) {
    if (is<AppendRequest>(packet)) g.slow_disks = {3};
    return false;
  });
  CHECK(g.phases.back() == "synchronization");
  g.slow_disks.clear();
  g.settle();
  CHECK(g.phases.back() == "broadcast, from zxid 2:0");
}

// ZOOKEEPER-4643
TEST_CASE("ZAB: whatever a crash leaves of a synchronization, the current epoch is not ahead of the history") {
  Group g(Protocol::kZab);
  overtake(g);
  g.settle([&](const Packet& packet) {
    if (is<History>(packet)) g.slow_disks = {3};
    return false;
  });
  REQUIRE(g.node({3}).pending.size() == 3);
  g.sync({3}, GENERATE(0, 1, 2, 3));
  g.slow_disks.clear();
  g.restart(3);
  const std::vector<Entry>& history = g.node({3}).durable.entries;
  CHECK((history.back().term == Term{2}) == (history.size() == 4));
  g.elect(history.size() == 4 ? 3 : 2);
  CHECK(g.data(3) == Group::Texts{"a", "b"});
}
