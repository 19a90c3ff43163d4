// A node with two shards. Each client asks the shard that holds its key.
#include <catch2/catch.hpp>

#include "server/cluster/shard/shard_facts.h"
#include "server/replica/replica.h"
#include "sharding/slot.h"
#include "test/support/node_cluster.h"
#include "test/support/replies.h"

namespace cairn::server {
namespace {

struct TwoShards {
  cairn::test::NodeHarness h;
  Node* node = nullptr;

  void start() {
    NodeOptions options = cairn::test::NodeHarness::options("one");
    options.bootstrap = true;
    node = h.start(options, 2).node.get();
    REQUIRE(h.run_until([&] { return node->ready(nullptr); }));
  }
  std::string ask(const std::vector<std::string>& argv) {
    const bool first = node->shard(0).ranges().at({{}, sharding::key_slot(argv[1])}) != nullptr;
    CommandRouter& router = node->shard(first ? 0 : 1).router();
    Session session(router.new_session_id(), router, SessionOptions{});
    router.add_session(session);
    session.on_input(cairn::test::request(argv));
    std::string reply;
    h.run_until([&] { return !(reply = cairn::test::NodeCluster::take(session)).empty(); });
    router.remove_session(session.id());
    return reply;
  }
};

}  // namespace

TEST_CASE_METHOD(TwoShards, "shards keep their own logs and tablets, and the node speaks for all of them") {
  start();
  for (const char* key : {"a", "b"}) CHECK(ask({"SET", key, "flushed"}) == kOk);  // one in each half of the slots
  bool flushed = false;
  node->flush_all(kSecond, [&] { flushed = true; });
  REQUIRE(h.run_until([&] { return flushed; }));
  for (const char* key : {"{a}2", "{b}2"}) CHECK(ask({"SET", key, "logged"}) == kOk);
  h.stop("one:7379");
  start();
  for (const char* key : {"a", "b"}) CHECK(ask({"GET", key}) == cairn::test::bulk("flushed"));
  for (const char* key : {"{a}2", "{b}2"}) CHECK(ask({"GET", key}) == cairn::test::bulk("logged"));

  NodeAdmin& admin = node->admin();
  for (const ShardFacts& shard : admin.shards()) CHECK(shard.own.commands_local.get() == 2);
  CHECK_THAT(ask({"INFO", "stats"}), Catch::Contains("keyspace_hits:4\r\n"));
  REQUIRE(admin.start_scrub(admin.local_ranges()));
  REQUIRE(h.run_until([&] { return admin.scrub_status().state == storage::ScrubStatus::State::kDone; }));
  CHECK(admin.scrub_status().files_done == 3);  // of two ranges and group 0
  std::optional<std::string> error;
  admin.probe([&](std::string reply) { error = std::move(reply); });
  REQUIRE(h.run_until([&] { return error.has_value(); }));
  CHECK(error == "");
}

}  // namespace cairn::server
