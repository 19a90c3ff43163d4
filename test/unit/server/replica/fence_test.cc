// No write is acknowledged behind the fence of an import, whichever way it takes to the log.
#include <catch2/catch.hpp>

#include "server/cluster/backups/backup_catalog.h"
#include "server/cluster/wire/requests.h"
#include "server/commands/import.h"
#include "server/coordination/cut/consistent_cut_coordinator.h"
#include "server/coordination/shared/system_row_store.h"
#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {

using Words = std::vector<std::string>;

struct FencedCluster : test::TestCluster {
  FencedCluster()
      : TestCluster([](size_t /*node*/, NodeOptions& options) { options.replica.arguments_here_max = 100; }) {}

  void raise_fence() { REQUIRE(ask(importer, {"CAIRN.IMPORT", "FOLLOW", "id", "0"}) == "+OK\r\n"); }

  // Sends the commands, and lets `meanwhile` run while their evaluation waits for a background thread. Returns the
  // reply to the last one.
  std::string answer_after(const std::vector<Words>& commands, const std::function<void()>& meanwhile) {
    Session& writer = client(*nodes[1]);
    h.background_hangs = true;
    for (const Words& command : commands) {
      (void)take(writer);
      writer.on_input(test::request(command));
    }
    h.run_for(50 * kMillisecond);
    REQUIRE(take(writer).empty());
    meanwhile();
    h.background_hangs = false;
    std::string reply = receive(writer);
    REQUIRE_FALSE(reply.empty());
    return reply;
  }

  Session& importer = client(*nodes[0]);
};

Words with_many_fields(Words command) {
  for (int field = 0; field < 100; ++field) command.insert(command.end(), {std::to_string(field), "v"});
  return command;
}

Words slow_script(const Words& keys) {
  Words command{"EVAL", "for i = 1, 340000 do end for _, key in ipairs(KEYS) do redis.call('SET', key, 1) end",
                std::to_string(keys.size())};
  command.insert(command.end(), keys.begin(), keys.end());
  return command;
}

std::vector<Words> long_transaction() {
  std::vector<Words> commands(10'000, {"INCR", "a"});
  commands.front() = {"MULTI"};
  commands.back() = {"EXEC"};
  return commands;
}

TEST_CASE_METHOD(FencedCluster, "a fence refuses a write that has begun before it") {
  const std::vector<Words> commands =
      GENERATE(std::vector<Words>{with_many_fields({"HSET", "a"})}, std::vector<Words>{slow_script({"a"})},
               std::vector<Words>{slow_script({"a", "b", "c"})}, long_transaction());
  CHECK_THAT(answer_after(commands, [this] { raise_fence(); }), Catch::Contains("READONLY"));
  CHECK(ask(importer, {"DBSIZE"}) == ":0\r\n");
}

TEST_CASE_METHOD(FencedCluster, "a connection that writes for an import is closed when its user loses that right") {
  REQUIRE(ask(importer, {"ACL", "SETUSER", "loader", "on", ">secret", "~*", "+@all"}) == "+OK\r\n");
  raise_fence();
  Session& loader = client(*nodes[1]);
  REQUIRE(ask(loader, {"AUTH", "loader", "secret"}) == "+OK\r\n");
  REQUIRE(ask(loader, {"CAIRN.IMPORT", "AS", "id"}) == "+OK\r\n");
  REQUIRE(ask(importer, {"ACL", "SETUSER", "loader", "-lpush"}) == "+OK\r\n");
  REQUIRE(ask(loader, {"SET", "a", "1"}) == "+OK\r\n");

  REQUIRE(ask(importer, {"ACL", "SETUSER", "loader", "-cairn.import"}) == "+OK\r\n");
  loader.on_input(test::request({"SET", "a", "2"}));
  h.run_for(kSecond);
  CHECK(take(loader).empty());
  CHECK(ask(importer, {"GET", "a"}) == "$1\r\n1\r\n");
}

TEST_CASE_METHOD(FencedCluster, "a fence of a restore refuses a large convergent write that has begun before it") {
  std::string answer;
  const auto note = [&answer](std::string_view reply) { answer = reply; };
  const auto await_ok = [&] {
    REQUIRE(h.run_until([&] { return !answer.empty(); }));
    REQUIRE(std::exchange(answer, {}).starts_with('+'));
  };
  KeyspaceRecord carts{.strategy = {}, .name = "carts", .number = 1, .ranges = 1};
  carts.replication.protocol = consensus::Protocol::kQuorum;
  SystemRowStore& system_rows = nodes[0]->node->data_plane().system_rows();
  system_rows.submit_to_system_leader({.kind = Request::Kind::kCreateKeyspace, .text = carts.encode()}, note);
  await_ok();
  h.run_for(3 * kSecond);
  BackupCatalog catalog;
  catalog.job = BackupJob{.serial = 1, .order = {.kind = BackupOrder::Kind::kRestore}};
  catalog.job->fence_databases_and_begin_copy({carts.number});
  const auto begin_restore = [&] {
    const auto change = [&](std::string_view /*row*/) { return Result<std::string>(catalog.encode()); };
    system_rows.change(ClusterWideValues::Name::kBackups, change, note);
    await_ok();
  };
  CHECK_THAT(answer_after({{"SELECT", "1"}, {"HSET", "a", "f", std::string(40'000, 'v')}}, begin_restore),
             Catch::StartsWith("-READONLY"));
}

TEST_CASE_METHOD(FencedCluster, "a long write of an import is refused if the import ends meanwhile") {
  raise_fence();
  h.run_for(kSecond);
  const Words write = with_many_fields({"CAIRN.IMPORT", "APPLY", "id", "0", "0", "1", "EVAL",
                                        "for i = 1, 340000 do end redis.call('SET', KEYS[1], 1)", "1", "a"});
  const auto lift = [this] { REQUIRE(ask(importer, {"CAIRN.IMPORT", "END", "id"}) == "+OK\r\n"); };
  CHECK_THAT(answer_after({write}, lift), Catch::Contains("does not follow this import"));
  CHECK(ask(importer, {"DBSIZE"}) == ":0\r\n");
}

TEST_CASE_METHOD(FencedCluster, "a fence lets a blocking read wait, and refuses a blocking pop") {
  const bool across_ranges = GENERATE(false, true);
  Session &reader = client(*nodes[1]), &popper = client(*nodes[2]);
  popper.on_input(test::request({"BLPOP", "jobs", "0"}));
  h.run_for(50 * kMillisecond);
  raise_fence();
  h.run_for(kSecond);
  reader.on_input(test::request(across_ranges ? Words{"XREAD", "BLOCK", "0", "STREAMS", "a", "b", "0", "0"}
                                              : Words{"XREAD", "BLOCK", "0", "STREAMS", "a", "0"}));
  h.run_for(50 * kMillisecond);
  CHECK(take(reader).empty());
  CHECK(ask(importer, {"CAIRN.IMPORT", "APPLY", "id", "0", "0", "1", "XADD", "a", "1-1", "f", "news"}) ==
        test::bulk("1-1"));
  CHECK(ask(importer, {"CAIRN.IMPORT", "APPLY", "id", "0", "0", "2", "RPUSH", "jobs", "x"}) == ":1\r\n");
  h.run_for(50 * kMillisecond);
  CHECK_THAT(take(reader), Catch::Contains("news"));
  CHECK_THAT(take(popper), Catch::StartsWith("-READONLY"));
  CHECK(ask(importer, {"LLEN", "jobs"}) == ":1\r\n");
}

TEST_CASE_METHOD(
    FencedCluster,
    "after a cluster snapshot, even a leader that lags behind the system range enforces an earlier fence") {
  const auto leads_system = [](test::HarnessNode* node) { return node->node->replicas().at(kSystemRange)->leads(); };
  std::ranges::partition(nodes, leads_system);
  test::HarnessNode &first = *nodes[0], &lagging = *nodes[1], &origin = *nodes[2];
  std::string key = "k";
  while (&leader_of(key) != &lagging) key += "k";
  h.cut.insert({first.options.addresses.peer, lagging.options.addresses.peer});
  REQUIRE(ask(client(origin), {"CAIRN.IMPORT", "FOLLOW", "id", "0"}) == "+OK\r\n");
  REQUIRE((lagging.node->directory().imports().empty() && &leader_of(key) == &lagging));
  std::optional<Result<Cut>> cut;
  origin.node->data_plane().cuts().take_cluster_snapshot([&](Result<Cut> taken) { cut = std::move(taken); });
  REQUIRE(h.run_until([&] { return cut && *cut; }));
  CHECK_THAT(ask(client(lagging), {"SET", key, "1"}), Catch::StartsWith("-READONLY"));
}

TEST_CASE_METHOD(FencedCluster, "a node that lags behind the system range learns of a fence from a range's log") {
  const auto leads_system = [](test::HarnessNode* node) { return node->node->replicas().at(kSystemRange)->leads(); };
  std::ranges::partition(nodes, leads_system);
  test::HarnessNode &first = *nodes[0], &lagging = *nodes[1], &origin = *nodes[2];
  std::string key = "k";
  while (&leader_of(key) != &origin) key += "k";
  const Replica& follower =
      *lagging.node->replicas().at(origin.node->directory().range_map().locate({{}, sharding::key_slot(key)}).value());
  h.cut.insert({first.options.addresses.peer, lagging.options.addresses.peer});
  Session& owner = client(origin);
  REQUIRE(ask(owner, {"CAIRN.IMPORT", "FOLLOW", "id", "0"}) == "+OK\r\n");
  std::optional<Result<Cut>> cut;
  origin.node->data_plane().cuts().take_cluster_snapshot([&](Result<Cut> taken) { cut = std::move(taken); });
  REQUIRE(h.run_until([&] { return cut && *cut; }));
  h.run_for(50 * kMillisecond);
  REQUIRE((lagging.node->directory().imports().empty() && !follower.leads()));
  CHECK(follower.retention().import == kUnknownImport);

  REQUIRE(ask(owner, {"CAIRN.IMPORT", "END", "id"}) == "+OK\r\n");
  h.cut.clear();
  CHECK(h.run_until([&] { return follower.retention().import == 0; }));
}

TEST_CASE_METHOD(FencedCluster, "a node that has missed the start of a load serves none of its keys") {
  const auto leads_system = [](test::HarnessNode* node) { return node->node->replicas().at(kSystemRange)->leads(); };
  std::ranges::partition(nodes, leads_system);
  test::HarnessNode &first = *nodes[0], &lagging = *nodes[1], &origin = *nodes[2];
  const auto key_led_by = [&](const test::HarnessNode& leader, std::string key) {
    while (&leader_of(key) != &leader) key += "k";
    return key;
  };
  const std::string own = key_led_by(lagging, "a"), foreign = key_led_by(origin, "b"), other = key_led_by(origin, "c");
  h.cut.insert({first.options.addresses.peer, lagging.options.addresses.peer});
  Session& owner = client(origin);
  REQUIRE(ask(owner, {"CAIRN.IMPORT", "FOLLOW", "load:id", "0"}) == "+OK\r\n");
  REQUIRE(ask(owner, {"CAIRN.IMPORT", "AS", "load:id"}) == "+OK\r\n");
  REQUIRE(ask(owner, {"SET", foreign, "1"}) == "+OK\r\n");
  h.run_for(50 * kMillisecond);
  REQUIRE(lagging.node->directory().imports().empty());

  Session& reader = client(lagging);
  CHECK_THAT(ask(reader, {"GET", own}), Catch::StartsWith("-TRYAGAIN"));
  CHECK_THAT(ask(reader, {"GET", foreign}), Catch::StartsWith("-LOADING"));
  CHECK_THAT(ask(reader, {"CAIRN.WITH", "ONE", "GET", foreign}), Catch::StartsWith("-LOADING"));
  CHECK_THAT(ask(reader, {"MGET", foreign, other}), Catch::StartsWith("-LOADING"));
  CHECK_THAT(ask(reader, {"MGET", foreign, own}), Catch::StartsWith("-"));

  REQUIRE(ask(owner, {"CAIRN.IMPORT", "END", "load:id"}) == "+OK\r\n");
  h.cut.clear();
  h.run_for(3 * kSecond);
  // The follower has caught up by itself, so it needs no leader for this.
  h.cut.insert({origin.options.addresses.peer, lagging.options.addresses.peer});
  h.cut.insert({first.options.addresses.peer, lagging.options.addresses.peer});
  CHECK(ask(reader, {"CAIRN.WITH", "ONE", "GET", foreign}) == "$1\r\n1\r\n");
}

}  // namespace
}  // namespace cairn::server
