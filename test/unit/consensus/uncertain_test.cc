// Replicas whose last writes may be lost: they wait for all others, and never keep a complete group from serving.
#include "group.h"

using namespace cairn;
using namespace cairn::consensus;
using namespace cairn::consensus::test;

namespace {
// Nodes 1 and 2 have acknowledged a write that node 3 has missed.
struct AcknowledgedByTwo {
  AcknowledgedByTwo() {
    g.node({2}).images_kept = 1;
    g.elect(1);
    g.cut = {3};
    g.propose(1, "paid");
    g.settle([](const Packet& packet) {
      const auto* append = std::get_if<AppendRequest>(&packet.message);
      return is<Commit>(packet) || (append != nullptr && append->entries.empty());
    });
    REQUIRE(g.data(1) == Group::Texts{"paid"});
    g.cut = {};
  }
  void restart_uncertain(uint64_t id) {
    g.stop({id});
    g.node({id}).lose_last_writes(1);
    g.restart(id);
  }
  // Returns the node that serves after a few election timeouts, or 0.
  uint64_t await_leader() {
    for (int round = 0; round < 30; ++round) {
      g.now += g.options.election_timeout;
      for (const uint64_t id : {3, 2, 1}) {
        g.step({id}, TimeReached{});
        g.settle();
        if (g.node({id}).running && g.core(id).may_propose()) return id;
      }
    }
    return 0;
  }
  void check_all_have_the_write_and_are_trusted(uint64_t leader) {
    REQUIRE(leader != 0);
    g.propose(leader, "next");
    for (int round = 0; round < 4; ++round) g.retry();
    for (const uint64_t id : {1, 2, 3}) {
      CHECK(g.data(id) == Group::Texts{"paid", "next"});
      CHECK_FALSE(g.core(id).suspect());
    }
  }

  Group g{GENERATE(Protocol::kRaft, Protocol::kMultiPaxos, Protocol::kZab)};
};
}  // namespace

TEST_CASE_METHOD(AcknowledgedByTwo,
                 "a replica that may have lost a write elects no leader while the only other holder is down") {
  g.stop({1});
  restart_uncertain(2);
  g.restart(3);
  CHECK(g.core(2).status().uncertain);
  CHECK(await_leader() == 0);
  g.restart(1);
  check_all_have_the_write_and_are_trusted(await_leader());
}

TEST_CASE_METHOD(AcknowledgedByTwo, "replicas that are all uncertain elect a leader that has every write") {
  for (const uint64_t id : {1, 2, 3}) restart_uncertain(id);
  check_all_have_the_write_and_are_trusted(await_leader());
}

TEST_CASE_METHOD(AcknowledgedByTwo,
                 "a leader trusts its followers again after all of them have restarted with uncertain logs") {
  restart_uncertain(2);
  restart_uncertain(3);
  check_all_have_the_write_and_are_trusted(1);
}

TEST_CASE_METHOD(AcknowledgedByTwo, "a replica that has lost its log abstains, and uncertain ones elect without it") {
  restart_uncertain(1);
  restart_uncertain(3);
  g.stop({2});
  CHECK(await_leader() == 0);
  g.node({2}).damage_log();
  g.restart(2);
  check_all_have_the_write_and_are_trusted(await_leader());
}
