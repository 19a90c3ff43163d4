// Blocked clients in whole nodes, where messages are lost. test/process/commands/run_blocking.py compares with Redis.
#include <catch2/catch.hpp>

#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {

struct BlockedClient : test::TestCluster {
  BlockedClient() {
    waiter.on_input("BLPOP q 0\r\n");
    h.run_for(kSecond);
  }

  test::HarnessNode& leader = leader_of("q");
  test::HarnessNode& follower = *nodes[&leader == nodes[0]];
  Session &waiter = client(follower), &pusher = client(leader);
};

TEST_CASE_METHOD(BlockedClient,
                 "a blocked client keeps its place for minutes, and a push evaluates only the clients that it serves") {
  std::vector<Session*> later(100);
  for (Session*& session : later) (session = &client(leader))->on_input("BLPOP q 0\r\n");
  h.run_for(130 * kSecond);
  const ReplicaMetrics& metrics = leader.node->data_plane().counters().replica;
  const uint64_t evaluations = metrics.evaluations.get(), entries = metrics.entries_proposed.get();
  CHECK(ask(pusher, {"RPUSH", "q", "a", "b"}) == ":2\r\n");
  CHECK(metrics.evaluations.get() - evaluations == 4);
  CHECK(metrics.entries_proposed.get() - entries == 1);
  h.run_for(kMillisecond);
  CHECK(take(waiter) == test::request({"q", "a"}));
  CHECK(take(*later[0]) == test::request({"q", "b"}));
}

TEST_CASE_METHOD(BlockedClient, "a blocked client gets its element from the next leader if the reply was lost") {
  cut_one_way(leader, follower);
  REQUIRE(ask(pusher, {"RPUSH", "q", "a", "b"}) == ":2\r\n");
  cut_off(leader);
  REQUIRE(take(waiter).empty());
  h.run_for(5 * kSecond);
  CHECK(take(waiter) == test::request({"q", "a"}));
  CHECK(ask(waiter, {"LRANGE", "q", "0", "-1"}) == test::request({"b"}));
}

TEST_CASE_METHOD(BlockedClient, "a blocked client whose node is cut off takes no element, and gets INDETERMINATE") {
  cut_off(follower);
  h.run_for(3 * kSecond);
  ask(pusher, {"RPUSH", "q", "a"});
  CHECK(ask(pusher, {"LLEN", "q"}) == ":1\r\n");
  h.run_for(follower.options.failures.wait_for_outcome + 30 * kSecond);
  CHECK(take(waiter).starts_with("-INDETERMINATE"));
}

TEST_CASE("receipts of blocking commands are complete only for tickets within their retention") {
  BlockingReceipts receipts(LogIndex{10});
  BlockingTicket ticket{.client = {NodeId{1}, 1, 1}, .command = 7, .unserved_to = 9};
  CHECK_FALSE(receipts.complete_for(ticket));
  ticket.unserved_to = 10;
  receipts.add_to_open_batch(ticket, "Rx", 1);
  receipts.store_applied_receipts(LogIndex{11}, 1000, receipts.take_unproposed());
  receipts.drop_unapplied_receipts();
  REQUIRE(receipts.find(ticket.client) != nullptr);
  CHECK(receipts.find(ticket.client)->reply == "Rx");
  CHECK(receipts.complete_for(ticket));
  receipts.store_applied_receipts(LogIndex{12}, 1001 + BlockingReceipts::kKeptMs, {});
  CHECK(receipts.find(ticket.client) == nullptr);
  CHECK_FALSE(receipts.complete_for(ticket));
}

}  // namespace

}  // namespace cairn::server
