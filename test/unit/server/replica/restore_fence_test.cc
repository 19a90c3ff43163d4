// A node that has missed the start of a restore acknowledges no write that the safety backup lacks.
#include <catch2/catch.hpp>

#include "server/cluster/backups/backup_catalog.h"
#include "server/cluster/wire/requests.h"
#include "server/coordination/cut/consistent_cut_coordinator.h"
#include "server/coordination/shared/system_row_store.h"
#include "test/support/test_cluster.h"

namespace cairn::test {
namespace {
using consensus::Protocol;
using server::Request;

// The keyspace `carts` has one range. The node `stale` will not hear from `system_leader`, but from `witness`.
struct ReplacedKeyspace : TestCluster {
  static constexpr uint32_t kNumber = 1;

  explicit ReplacedKeyspace(server::Replication replication) : TestCluster({.settle = 5 * kSecond}) {
    server::KeyspaceRecord record{.strategy = {}, .name = "carts", .number = kNumber, .ranges = 1};
    record.replication = replication;
    order({.kind = Request::Kind::kCreateKeyspace, .text = record.encode()});
    for (HarnessNode* node : nodes) REQUIRE(ask(*node, {"SELECT", "1"}) == "+OK\r\n");
    REQUIRE(ask(stale, {"SET", "early", "1"}) == "+OK\r\n");
    REQUIRE(find_leader(server::kSystemRange) == &system_leader);
  }

  void order(const Request& request) {
    REQUIRE_THAT(submit(request), !Catch::StartsWith("-"));
    h.run_for(3 * kSecond);
  }
  RangeId range() { return system_leader.node->directory().ranges().rbegin()->first; }

  void restart_and_select(HarnessNode& node) {
    restart(node);
    REQUIRE(ask(node, {"SELECT", "1"}) == "+OK\r\n");
  }

  void write_catalog(const server::BackupCatalog& catalog) {
    std::string reply;
    system_leader.node->data_plane().system_rows().change(
        server::ClusterWideValues::Name::kBackups,
        [&](std::string_view /*row*/) { return Result<std::string>(catalog.encode()); },
        [&](std::string_view text) { reply = text; });
    wait([&] { return !reply.empty(); }, "the change of the catalog");
    REQUIRE(reply == "+OK\r\n");
  }
  // Closes the keyspace and takes the snapshot of the safety backup.
  Result<server::Cut> begin_restore() {
    server::BackupCatalog catalog;
    catalog.job = {.serial = 1, .order = {.kind = server::BackupOrder::Kind::kRestore, .replace = true}};
    catalog.job->fence_databases_and_begin_copy({kNumber});
    catalog.job->pause_restore_for_safety_backup("main", 0);
    write_catalog(catalog);
    std::optional<Result<server::Cut>> cut;
    system_leader.node->data_plane().cuts().take_cluster_snapshot(
        [&](Result<server::Cut> got) { cut = std::move(got); },
        {.allowed_gaps = server::CutScope::Gaps::kAny, .replaced = {kNumber}});
    wait([&] { return cut.has_value(); }, "the snapshot");
    return *cut;
  }
  void end_restore() { write_catalog({}); }

  // Returns the reply to a write through the stale node, which must still be unaware of the restore afterwards.
  std::string write_unaware(const std::vector<std::string>& command) {
    std::string reply = ask(stale, command);
    REQUIRE(stale.node->directory().imports().empty());
    return reply;
  }
  void check_that_writes_resume() {
    h.cut.clear();
    h.run_for(3 * kSecond);
    for (HarnessNode* node : nodes) CHECK(ask(*node, {"SET", "afterwards", "1"}) == "+OK\r\n");
  }

  HarnessNode &system_leader = *nodes[0], &witness = *nodes[1], &stale = *nodes[2];
};

TEST_CASE("replicas do not acknowledge the write of a coordinator that has missed a restore",
          "[fence-only-at-coordinator]") {
  ReplacedKeyspace c({.protocol = GENERATE(Protocol::kQuorum, Protocol::kSites)});
  c.cut_link(c.stale, c.system_leader);
  REQUIRE(c.begin_restore());
  SECTION("a write that reads first is not applied") {
    CHECK_THAT(c.write_unaware({"INCR", "late"}), Catch::StartsWith("-READONLY"));
  }
  SECTION("a write that does not read first fails, and the next ones are not applied") {
    // The write is not even applied if its coordinator knows the fence, as the leader of a site may.
    CHECK_THAT(c.write_unaware({"SET", "late", "1"}),
               Catch::StartsWith("-INDETERMINATE") || Catch::StartsWith("-READONLY"));
    CHECK_THAT(c.write_unaware({"SET", "later", "1"}), Catch::StartsWith("-READONLY"));
  }
  SECTION("a replica knows the fence after a restart") {
    c.restart_and_select(c.witness);
    c.h.run_for(300 * kMillisecond);
    CHECK_THAT(c.write_unaware({"INCR", "late"}), Catch::StartsWith("-READONLY"));
  }
  c.end_restore();
  c.check_that_writes_resume();
}

TEST_CASE("a write that has waited for its replicas learns of a restore before it is stored") {
  ReplacedKeyspace c({.protocol = Protocol::kQuorum});
  c.cut_off(c.stale);
  REQUIRE(c.begin_restore());
  c.stale.session->on_input(request({"SET", "late", "1"}));
  c.h.run_for(100 * kMillisecond);
  c.h.cut.clear();
  CHECK_THAT(c.receive(*c.stale.session), Catch::StartsWith("-READONLY"));
  CHECK(c.ask(c.stale, {"CAIRN.WITH", "ALL", "EXISTS", "late"}) == ":0\r\n");
}

TEST_CASE("a safety backup needs every replica that can acknowledge a write without the others") {
  ReplacedKeyspace c(GENERATE(server::Replication{.protocol = Protocol::kQuorum, .sloppy = true},
                              server::Replication{.protocol = Protocol::kQuorum, .write_quorum = 1}));
  c.cut_off(c.stale);
  const Result<server::Cut> cut = c.begin_restore();
  REQUIRE(!cut);
  CHECK_THAT(cut.error().message, Catch::Contains("cairnd node decommission"));
}

TEST_CASE("a safety backup needs every replica once a client has written to fewer than a majority") {
  ReplacedKeyspace c({.protocol = GENERATE(Protocol::kQuorum, Protocol::kSites)});
  const std::string level = GENERATE("ONE", "TWO", "QUORUM", "SESSION");
  REQUIRE(c.ask(c.stale, {"CAIRN.WITH", level, "SET", "early", "1"}) == "+OK\r\n");
  c.h.run_for(kSecond);
  c.cut_off(c.stale);
  CHECK(c.begin_restore().has_value() == (level != "ONE"));
}

TEST_CASE("the cluster learns of a minority's write after a long network partition") {
  ReplacedKeyspace c({.protocol = Protocol::kQuorum});
  c.cut_off(c.stale);
  REQUIRE(c.ask(c.stale, {"CAIRN.WITH", "ONE", "SET", "early", "1"}) == "+OK\r\n");
  c.h.run_for(3 * c.stale.options.wait_for_leader);
  c.h.cut.clear();
  c.h.run_for(10 * kSecond);
  c.cut_off(c.stale);
  CHECK_FALSE(c.begin_restore());
}

TEST_CASE("a safety backup still needs every replica after a write quorum of 1 was raised") {
  ReplacedKeyspace c({.protocol = Protocol::kQuorum, .write_quorum = 1});
  const server::Directory& directory = c.system_leader.node->directory();
  server::KeyspaceRecord record = directory.keyspace(directory.keyspace_named("carts").value());
  record.replication.write_quorum = 2;
  c.order({.kind = Request::Kind::kChangeKeyspace, .text = record.encode()});
  c.cut_off(c.stale);
  CHECK_FALSE(c.begin_restore());
}

TEST_CASE("a replica that is cut off after the safety backup acknowledges no write at the level ONE") {
  ReplacedKeyspace c({.protocol = Protocol::kQuorum});
  REQUIRE(c.begin_restore());
  c.cut_off(c.stale);
  if (const bool restarts = GENERATE(false, true); restarts) c.restart_and_select(c.stale);
  const std::vector<std::string> write{"CAIRN.WITH", "ONE", "SET", "late", "1"};
  CHECK_THAT(c.ask(c.stale, write), Catch::StartsWith("-READONLY"));
  c.end_restore();
  CHECK_THAT(c.ask(c.stale, write), Catch::StartsWith("-READONLY"));
  c.check_that_writes_resume();
}

TEST_CASE("a leader knows the fence of a restore after a restart or a snapshot", "[fence-not-stored]") {
  ReplacedKeyspace c({.protocol = GENERATE(Protocol::kRaft, Protocol::kMultiPaxos, Protocol::kZab)});
  const RangeId range = c.range();
  c.order({.kind = Request::Kind::kTransfer, .range = range, .node = c.witness.node->identity().node});
  c.cut_link(c.stale, c.system_leader);
  REQUIRE(c.begin_restore());
  c.h.run_for(100 * kMillisecond);
  if (const bool gets_snapshot = GENERATE(false, true); gets_snapshot) {
    server::ReplicaRepairs& repairs = c.stale.node->data_plane().repairs();
    repairs.mark_replica_corrupt(range, {ErrorCode::kCorruption, "a block is corrupt"});
    REQUIRE(!repairs.ranges_awaiting_repair().empty());
    c.wait([&] { return repairs.ranges_awaiting_repair().empty(); }, "the snapshot");
  }
  c.restart_and_select(c.stale);
  c.wait(
      [&] {
        if (HarnessNode* leader = c.find_leader(range); leader != nullptr && leader != &c.stale) {
          leader->node->data_plane().transfer_leadership(*leader->node->replicas().at(range),
                                                         c.stale.node->identity().node);
          c.h.run_for(100 * kMillisecond);
        }
        return c.find_leader(range) == &c.stale;
      },
      "the stale node leads");
  CHECK_THAT(c.write_unaware({"SET", "late", "1"}), Catch::StartsWith("-READONLY"));
  c.end_restore();
  c.check_that_writes_resume();
}

TEST_CASE("the fence of a restore stays with the ranges through splits and merges") {
  ReplacedKeyspace c({.protocol = Protocol::kRaft});
  const RangeId left = c.range();
  REQUIRE(c.begin_restore());
  c.h.run_for(100 * kMillisecond);
  const LogIndex fence_index = c.find_leader(left)->node->replicas().at(left)->shape().fence_index;
  REQUIRE(fence_index.value != 0);
  const auto check_ranges = [&](size_t count) {
    for (HarnessNode* node : c.nodes) {
      std::vector<LogIndex> found;
      for (const auto& [id, replica] : node->node->replicas()) {
        if (replica->shape().number == ReplacedKeyspace::kNumber) found.push_back(replica->shape().fence_index);
      }
      CHECK(found == std::vector(count, fence_index));
    }
  };
  c.order({.kind = Request::Kind::kSplit, .range = left, .slot = 8192});
  check_ranges(2);
  c.order({.kind = Request::Kind::kMerge, .range = left});
  check_ranges(1);
}

}  // namespace
}  // namespace cairn::test
