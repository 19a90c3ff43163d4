// A standby keeps its outdated rows until it has newer ones, and a promotion continues with them.
#include <catch2/catch.hpp>

#include "base/random.h"
#include "server/cluster/wire/requests.h"
#include "server/ranges/retained_copies.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"
#include "test/support/test_cluster.h"

namespace cairn::test {
namespace {

struct StandbyDisk {
  storage::MemoryFileSystem disk;
};

// The third node is the standby, and `default` has one range. The disk comes first, because it outlives the nodes.
struct OutdatedStandby : StandbyDisk, TestCluster {
  static constexpr int kKeys = 64;
  static constexpr Duration kReplaceAfter = 20 * kSecond;

  OutdatedStandby()
      : TestCluster([this](size_t node, server::NodeOptions& options) {
          options.zone = node == 2 ? "west" : "east";
          options.ranges = 1;
          options.balance = false;
          options.replace_after = kReplaceAfter;
          options.moves.per_node = 1;
          options.replica.catchup_bytes = 1;
          options.snapshot_bytes_per_second = 256 << 10;
          options.snapshot_chunk_bytes = 16 << 10;
          if (node == 2) h.disks[options.data_dir] = &disk;
        }),
        standby_options(nodes[2]->options) {
    server::KeyspaceRecord record = directory().keyspace();
    record.leader_zones = {"east", "west"};
    nodes[0]->node->admin().store_default_keyspace_settings(record, [](const std::string&) {});
    h.run_for(8 * kSecond);
    write_keys("old");
    for (const auto& [id, replica] : standby().replicas()) replica->tablet().flush();
    h.run_for(kSecond);
    h.stop(standby_options.addresses.peer);
  }

  const server::Directory& directory() { return nodes[0]->node->directory(); }
  server::Node& standby() { return *nodes[2]->node; }
  void start_standby() { nodes[2] = &h.start(standby_options); }
  void write_keys(const std::string& prefix, size_t bytes = 8 << 10) {
    for (int i = 0; i < kKeys; ++i) {
      std::string value = prefix;
      while (value.size() < bytes) value += static_cast<char>(random.below(256));
      REQUIRE(ask(*nodes[0]->session, {"SET", std::to_string(i), value}) == "+OK\r\n");
    }
    h.run_for(kSecond);
  }
  void reshape(server::Request::Kind kind, uint16_t slot) {
    const size_t before = directory().ranges().size();
    const RangeId range = directory().range_map().locate({{}, slot}).value();
    nodes[0]->node->admin().submit_operator_request({.kind = kind, .range = range, .slot = slot}, false,
                                                    [](const std::string&) {});
    REQUIRE(h.run_until([&] { return directory().ranges().size() != before; }));
    h.run_for(2 * kSecond);
  }
  void split_at(uint16_t slot) { reshape(server::Request::Kind::kSplit, slot); }
  // Afterwards the standby can only catch up by snapshots.
  void truncate_logs_of_primary() {
    for (HarnessNode* node : {nodes[0], nodes[1]}) {
      for (const auto& [id, replica] : node->node->replicas()) {
        if (id == server::kSystemRange) continue;
        replica->tablet().compact([](const Result<void>&) {});
        h.run_for(kSecond);
        replica->log_compactor().discard_all_flushed();
      }
    }
  }
  size_t current_replicas_on_standby() {
    return static_cast<size_t>(std::ranges::count_if(standby().replicas(), [&](const auto& local) {
      const sharding::RangeDescriptor* row = directory().find_range(local.first);
      return row != nullptr && !local.second->blank() && local.second->shape().generation == row->generation;
    }));
  }
  size_t retained_copies() {
    return standby().data_plane().ranges().store().tablets().size() - standby().replicas().size();
  }
  void lose_primary(bool restarts_standby) {
    for (HarnessNode* node : nodes) {
      if (node != nodes[2]) h.stop(std::string(node->options.addresses.peer));
    }
    if (restarts_standby) {
      h.stop(standby_options.addresses.peer);
      start_standby();
    }
    h.run_for(5 * kSecond);
  }
  void promote() {
    const auto losses = standby().admin().assess_loss_of_nodes({}, "east");
    REQUIRE(losses);
    for (const server::RangeLoss& loss : losses->ranges) CHECK_FALSE(loss.survivors.empty());
    REQUIRE(standby().admin().declare_nodes_lost(losses->named));
    h.run_for(4 * kSecond);
  }
  int count_values_on_standby(const std::string& prefix) {
    int count = 0;
    for (int i = 0; i < kKeys; ++i)
      count += ask(*nodes[2]->session, {"GETRANGE", std::to_string(i), "0", "2"}).contains(prefix) ? 1 : 0;
    return count;
  }
  void check_all_keys_survive() {
    for (int round = 0; round < 2; ++round) {
      CHECK(count_values_on_standby("old") + count_values_on_standby("new") == kKeys);
      CHECK(ask(*nodes[2]->session, {"DBSIZE"}) == ":" + std::to_string(kKeys) + "\r\n");
      CHECK(retained_copies() == 0);
      h.stop(standby_options.addresses.peer);
      start_standby();
      h.run_for(5 * kSecond);
    }
  }

  const server::NodeOptions standby_options;
  SeededRandom random{1};
};

TEST_CASE_METHOD(OutdatedStandby, "a promotion keeps the keys of a half whose snapshot has not arrived", "[zones]") {
  split_at(4000);
  write_keys("new");
  truncate_logs_of_primary();
  start_standby();
  REQUIRE(h.run_until([&] { return current_replicas_on_standby() == 1; }));
  lose_primary(GENERATE(false, true));
  promote();
  CHECK(count_values_on_standby("new") > 0);
  check_all_keys_survive();
}

TEST_CASE_METHOD(OutdatedStandby, "a standby removes its retained copy when all halves have arrived", "[zones]") {
  split_at(8000);
  truncate_logs_of_primary();
  start_standby();
  REQUIRE(h.run_until([&] { return current_replicas_on_standby() == 1; }));
  CHECK(retained_copies() == 1);
  CHECK(standby().data_plane().ranges().retained_copies().bytes() > 0);
  REQUIRE(h.run_until([&] { return current_replicas_on_standby() == 2; }));
  h.run_for(kSecond);
  CHECK(retained_copies() == 0);
}

TEST_CASE_METHOD(OutdatedStandby, "a standby that was replaced keeps its rows until its range has returned",
                 "[zones]") {
  add_node();
  const RangeId range = directory().ranges().begin()->first;
  h.run_for(kReplaceAfter + 15 * kSecond);
  const NodeId spare_id = nodes[3]->node->identity().node;
  REQUIRE(directory().find_range(range)->replica_on(spare_id).value != 0);
  const size_t returned = GENERATE(0U, 1U, 2U);
  CAPTURE(returned);
  if (returned != 0) {
    for (const uint16_t slot : {12000, 9000, 6000, 3000}) split_at(slot);
    reshape(server::Request::Kind::kMerge, 3000);
  }
  write_keys("new");
  start_standby();
  const NodeId standby_id = standby().identity().node;
  const auto has_returned = [&](const auto& row) {
    return std::ranges::count(row.second.members, standby_id, &sharding::Members::value_type::first) != 0;
  };
  REQUIRE(h.run_until([&] { return standby().replicas().contains(range) && standby().replicas().at(range)->blank(); }));
  REQUIRE(h.run_until(
      [&] { return std::cmp_greater_equal(std::ranges::count_if(directory().ranges(), has_returned), returned); }));
  SECTION("and a promotion continues with them") {
    h.run_for(200 * kMillisecond);
    lose_primary(GENERATE(false, true));
    promote();
    CHECK(count_values_on_standby("old") > 0);
    check_all_keys_survive();
  }
  SECTION("and no longer") {
    h.run_for(20 * kSecond);
    CHECK(current_replicas_on_standby() == directory().ranges().size());
    CHECK(retained_copies() == 0);
  }
}

TEST_CASE_METHOD(OutdatedStandby, "a full disk does not cost the standby its only replica", "[zones]") {
  write_keys("new", 6 << 10);
  truncate_logs_of_primary();
  start_standby();
  disk.set_capacity(disk.used_bytes() + (300 << 10));
  const RangeId range = directory().ranges().begin()->first;
  const auto is_refused = [&](HarnessNode* node) {
    return node->node->data_plane().snapshots().was_refused_for_room(range, standby().identity().node);
  };
  REQUIRE(h.run_until([&] { return std::ranges::any_of(nodes, is_refused); }));
  CHECK(standby().replicas().at(range)->applier().sound());
}

}  // namespace
}  // namespace cairn::test
