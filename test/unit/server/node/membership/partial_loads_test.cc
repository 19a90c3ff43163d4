// A forced recovery closes a keyspace whose survivors have only part of a restore or an import.
#include <catch2/catch.hpp>

#include "server/cluster/planner/quorum_loss_planner.h"
#include "test/support/test_cluster.h"

namespace cairn::test {
namespace {
using server::LoadState;

// The loads go into `default`, whose ranges are led by all three nodes. Database 1 is never loaded.
struct LoadedCluster : TestCluster {
  static constexpr size_t kKeys = 40;
  static constexpr const char* kLoad = "load:test";

  LoadedCluster() : TestCluster({.settle = 5 * kSecond}) {
    REQUIRE(last_reply(client(system_leader), {{"SELECT", "1"}, {"SET", "other", "1"}}) == "+OK\r\n");
    h.run_for(3 * kSecond);
    REQUIRE(find_leader(server::kSystemRange) == &system_leader);
  }

  static std::string key(size_t number) { return "key:" + std::to_string(number); }

  void insist(server::Session& session, const Words& command) {
    std::string reply;
    for (int tries = 0; tries < 50 && (reply = ask(session, command)).starts_with("-TRYAGAIN"); ++tries)
      h.run_for(100 * kMillisecond);
    REQUIRE(reply == "+OK\r\n");
  }
  void import(HarnessNode& node, const Words& words) {
    Words command{"CAIRN.IMPORT"};
    command.insert(command.end(), words.begin(), words.end());
    insist(*node.session, command);
    h.run_for(kMillisecond);  // The replicas get their new fence in the next turn of the loop.
  }
  void write_keys(HarnessNode& node, const std::string& id) {
    import(node, {"FOLLOW", id, "0"});
    server::Session& importer = client(node);
    insist(importer, {"CAIRN.IMPORT", "AS", id});
    for (size_t number = 0; number < kKeys; ++number) insist(importer, {"SET", key(number), "new"});
  }
  void abort(HarnessNode& node, const std::string& id) {
    import(node, {"ABORT", id});
    wait([&] { return node.node->directory().shared('i').bytes.empty(); }, "the undo");
  }

  // The survivor gets the metadata, but nothing of the ranges that `data_leader` leads.
  void return_for_metadata_only() {
    cut_link(survivor, data_leader);
    start(survivor);
    const LogIndex wanted = system_leader.node->replicas().at(server::kSystemRange)->applied();
    wait([&] { return survivor.node->replicas().at(server::kSystemRange)->applied() >= wanted; }, "the metadata");
    h.run_for(100 * kMillisecond);
  }

  static Words load_library(size_t number) {
    const std::string name = "f" + std::to_string(number);
    return {"FUNCTION", "LOAD", "#!lua name=" + name + "\nredis.register_function('" + name + "', function() end)"};
  }
  // Returns those of the survivor's ranges of `default`, in ascending order.
  std::vector<LogIndex> fence_indexes() const {
    std::vector<LogIndex> indexes;
    for (const auto& [id, replica] : survivor.node->replicas()) {
      if (id != server::kSystemRange && is_default(replica->keyspace()))
        indexes.push_back(replica->shape().fence_index);
    }
    std::ranges::sort(indexes);
    return indexes;
  }
  void load_without_metadata_at_survivor(size_t missed_entries) {
    stop(survivor);
    h.run_for(3 * kSecond);
    for (size_t number = 0; number < missed_entries; ++number) ask(system_leader, load_library(number));
    write_keys(system_leader, kLoad);
    cut_link(survivor, system_leader);
    start(survivor);
    wait([&] { return !fence_indexes().empty() && fence_indexes().back().value != 0; }, "the fence");
    REQUIRE(survivor.node->directory().imports().empty());
  }

  // Returns the keyspaces that the plan calls partial.
  std::set<std::string> lose_majority() {
    for (HarnessNode* node : {&system_leader, &data_leader}) {
      lost.insert(node->node->identity().node);
      stop(*node);
    }
    const auto plan = [&] { return survivor.node->admin().assess_loss_of_nodes(lost, {}); };
    h.run_for(5 * kSecond);
    wait([&] { return plan().has_value(); }, "a plan");
    std::set<std::string> partial;
    for (const server::Losses losses = *plan(); const server::RangeLoss& loss : losses.ranges) {
      if (loss.load == LoadState::kPartial) partial.insert(loss.keyspace);
    }
    return partial;
  }

  // Returns the different replies to reads of all keys. An error is cut to its first word.
  std::set<std::string> read_keys() {
    Commands reads;
    for (size_t number = 0; number < kKeys; ++number) reads.push_back({"GET", key(number)});
    send(*survivor.session, reads);
    std::set<std::string> seen;
    for (const std::string& reply : replies(*survivor.session, kKeys, 60 * kSecond))
      seen.insert(reply.substr(0, reply.find(' ')));
    return seen;
  }

  // Returns the values that a client has read during the recovery.
  std::set<std::string> recover() {
    REQUIRE(survivor.node->admin().declare_nodes_lost(lost));
    std::set<std::string> seen;
    for (int rounds = 0; has_unrecorded_lost_nodes(lost, survivor.node->directory()); h.run_for(10 * kMillisecond)) {
      REQUIRE(++rounds < 5000);
      seen.merge(read_keys());
    }
    std::erase_if(seen, [](const std::string& reply) { return reply.starts_with('-'); });
    h.run_for(2 * kSecond);
    CHECK(last_reply(client(survivor), {{"SELECT", "1"}, {"GET", "other"}}) == bulk("1"));
    return seen;
  }

  void make_partial() {
    write_keys(system_leader, kLoad);
    CHECK(lose_majority() == only_default);
    CHECK(recover().empty());
    REQUIRE(read_keys() == loading);
  }

  HarnessNode &system_leader = *nodes[0], &data_leader = *nodes[1], &survivor = *nodes[2];
  std::set<NodeId> lost;
  const std::set<std::string> only_default{"default"}, loading{"-LOADING"}, all_new{bulk("new")};
};

TEST_CASE_METHOD(LoadedCluster, "a survivor that has only the end of a load answers LOADING",
                 "[recovery-serves-partial-load]") {
  const std::string end = GENERATE("END", "RENAME", "ABORT");
  const bool has_start = GENERATE(false, true);
  CAPTURE(end, has_start);
  if (has_start) import(system_leader, {"FOLLOW", kLoad, "0"});
  if (end == "ABORT") write_keys(system_leader, kLoad);
  h.run_for(kSecond);
  stop(survivor);
  h.run_for(3 * kSecond);
  if (end == "ABORT") {
    abort(system_leader, kLoad);
  } else {
    write_keys(system_leader, kLoad);
    import(system_leader, end == "END" ? Words{"END", kLoad} : Words{"RENAME", kLoad, "following"});
  }
  return_for_metadata_only();
  CHECK(lose_majority() == only_default);
  CHECK(recover() == std::set<std::string>());
  CHECK(read_keys() == loading);
  restart(survivor);
  wait_until_ready();
  CHECK(read_keys() == loading);
  CHECK_THAT(ask(survivor, {"SET", "late", "1"}), Catch::StartsWith("-LOADING"));
}

TEST_CASE_METHOD(LoadedCluster, "a survivor that has keys of a load but not its metadata answers LOADING") {
  load_without_metadata_at_survivor(0);
  CHECK(lose_majority() == only_default);
  // These writes make the surviving log longer than the lost one was, before the recovery has decided.
  if (const bool clients_write_metadata = GENERATE(false, true); clients_write_metadata) {
    REQUIRE(survivor.node->admin().declare_nodes_lost(lost));
    for (size_t number = 0; number < kKeys; ++number) send(client(survivor), {load_library(number)});
  }
  recover();
  CHECK(read_keys() == loading);
}

TEST_CASE_METHOD(LoadedCluster, "a load after a recovery has a higher fence index than one whose metadata was lost") {
  load_without_metadata_at_survivor(200);
  const LogIndex lost_fence = fence_indexes().back();
  CHECK(lose_majority() == only_default);
  recover();
  REQUIRE(survivor.node->replicas().at(server::kSystemRange)->applied() < lost_fence);
  write_keys(survivor, "load:rdb-merge-again");
  import(survivor, {"END", "load:rdb-merge-again"});
  CHECK(read_keys() == all_new);
  CHECK(fence_indexes().front() > lost_fence);
}

TEST_CASE_METHOD(LoadedCluster, "a leaderless survivor that is still fetching the rows of a load answers LOADING") {
  server::KeyspaceRecord record{.strategy = {}, .name = "carts", .number = 2, .ranges = 1};
  record.replication.protocol = consensus::Protocol::kQuorum;
  REQUIRE_THAT(submit({.kind = server::Request::Kind::kCreateKeyspace, .text = record.encode()}),
               !Catch::StartsWith("-"));
  h.run_for(3 * kSecond);
  const server::Directory& directory = system_leader.node->directory();
  const RangeId range = directory.range_map().spans(directory.keyspace_named("carts").value()).front().range;
  // The survivor gets the fence of a restore, and then neither its rows nor its metadata.
  cut_off(survivor);
  server::ConvergentRanges& leaderless = survivor.node->data_plane().convergent();
  const LogIndex fence{survivor.node->replicas().at(server::kSystemRange)->applied().value + 100};
  bool is_stored = false;
  leaderless.store_fence_index(range, fence, [&](bool ok) { is_stored = ok; });
  wait([&] { return is_stored; }, "the fence index");
  CHECK(lose_majority() == std::set<std::string>{"carts"});
  REQUIRE(survivor.node->admin().declare_nodes_lost(lost));
  bool has_claimed_rows = false;
  wait(
      [&] {
        const bool goes_on = has_unrecorded_lost_nodes(lost, survivor.node->directory());
        has_claimed_rows = has_claimed_rows || (goes_on && !leaderless.fence_of(range).second);
        return !goes_on;
      },
      "the recovery");
  CHECK_FALSE(has_claimed_rows);
  h.run_for(2 * kSecond);
  CHECK_THAT(last_reply(client(survivor), {{"SELECT", "2"}, {"GET", "k"}}), Catch::StartsWith("-LOADING"));
}

TEST_CASE_METHOD(LoadedCluster, "a survivor that has the whole of a load or its undo serves it") {
  const bool is_undone = GENERATE(false, true);
  write_keys(system_leader, kLoad);
  is_undone ? abort(system_leader, kLoad) : import(system_leader, {"END", kLoad});
  h.run_for(100 * kMillisecond);
  if (const bool restarts = GENERATE(false, true); restarts) restart(survivor);
  CHECK(lose_majority().empty());
  recover();
  CHECK(read_keys() == (is_undone ? std::set<std::string>{"$-1\r\n"} : all_new));
}

TEST_CASE_METHOD(LoadedCluster, "a partial keyspace opens only if it is accepted or loaded again") {
  make_partial();
  const std::string merging = "load:rdb-merge-again";
  for (const char* id : {"plain", "load:plain"})
    CHECK_THAT(ask(survivor, {"CAIRN.IMPORT", "FOLLOW", id, "0"}), Catch::Contains("partial"));
  CHECK_THAT(ask(survivor, {"CAIRN.IMPORT", "END", "load:partial"}), Catch::StartsWith("-ERR"));
  import(survivor, {"END", kLoad});
  import(survivor, {"ACCEPT", "1"});
  write_keys(survivor, merging);
  CHECK_THAT(ask(survivor, {"CAIRN.IMPORT", "ACCEPT", "0"}), Catch::Contains("is loading"));
  abort(survivor, merging);
  CHECK(read_keys() == loading);
  if (const bool accepts = GENERATE(false, true); accepts) {
    import(survivor, {"ACCEPT", "0"});
  } else {
    write_keys(survivor, merging);
    import(survivor, {"END", merging});
  }
  CHECK(read_keys() == all_new);
  CHECK(ask(survivor, {"SET", "late", "1"}) == "+OK\r\n");
}

}  // namespace
}  // namespace cairn::test
