// Whole nodes with much data for their memory, and the settings that such nodes need.
#include <catch2/catch.hpp>

#include "server/cluster/planner/advice.h"
#include "server/cluster/wire/requests.h"
#include "server/ranges/snapshots.h"
#include "storage/census/row_sums.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"
#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {

void write_many_keys(test::TestCluster& c, int count, size_t bytes) {
  for (int i = 0; i < count; ++i)
    REQUIRE(c.ask(*c.nodes[0], {"SET", "k" + std::to_string(i), std::string(bytes, 'v')}) == "+OK\r\n");
}

// Returns the names of the messages about table indexes in a node's status. They must be about node 2.
std::vector<std::string> index_messages(const test::HarnessNode& node) {
  const Advice advice = node.node->admin().advice();
  std::vector<std::string> names;
  for (const auto* messages : {&advice.warnings, &advice.notes}) {
    for (const HealthMessage& message : *messages) {
      if (!message.text.contains("SSTables")) continue;
      CHECK((message.text.contains("node 2 ") && message.hint.contains("memory.budget")));
      names.push_back(message.name);
    }
  }
  return names;
}

}  // namespace

TEST_CASE("a node whose table indexes outgrow their memory serves, and every status says so until they fit") {
  const auto [bytes_max, name] =
      GENERATE(table<uint64_t, std::string>({{3000, "filters_on_disk"}, {600, "memory_low"}}));
  constexpr int kKeys = 2000;
  test::TestCluster c([&](size_t index, NodeOptions& o) {
    o.ranges = 1;
    if (index == 1) o.store.index_bytes_max = bytes_max;
  });
  REQUIRE(c.nodes[1]->node->identity().node == NodeId{2});
  const auto flush_and_expect = [&](const std::vector<std::string>& names) {
    c.h.run_for(kSecond);
    c.nodes[1]->node->replicas().at({1})->tablet().flush();
    c.h.run_for(3 * kSecond);
    NodeFacts facts;  // The daemon's admin service collects these for the health reports.
    facts.load.emplace();
    facts.disk = c.nodes[1]->node->admin().disk_facts();
    facts.table_indexes = c.nodes[1]->node->admin().table_index_facts();
    c.nodes[1]->node->admin().set_reported_node_facts(facts);
    c.h.run_for(3 * kSecond);
    for (const test::HarnessNode* node : c.nodes) CHECK(index_messages(*node) == names);
  };
  flush_and_expect({});
  write_many_keys(c, kKeys, 100);
  flush_and_expect({name});
  c.find_leader({1})->node->replicas().at({1})->step(consensus::Transfer{{2}});
  c.wait([&] { return c.find_leader({1}) == c.nodes[1]; }, "the transfer");
  CHECK(c.ask(*c.nodes[1], {"STRLEN", "k77"}) == ":100\r\n");
  CHECK(c.ask(*c.nodes[1], {"SETNX", "k77x", "v"}) == ":1\r\n");
  CHECK(c.ask(*c.nodes[1], {"DBSIZE"}) == ":" + std::to_string(kKeys + 1) + "\r\n");
  REQUIRE(c.ask(*c.nodes[1], {"FLUSHALL"}) == "+OK\r\n");
  flush_and_expect({});
}

TEST_CASE("a node that stops has saved the number of its keys, so its next start need not read them") {
  test::TestCluster c({.nodes = 1}, [](size_t, NodeOptions& o) { o.ranges = 1; });
  write_many_keys(c, 50, 100);
  bool has_flushed = false;
  c.nodes[0]->node->flush_all(10 * kSecond, [&] { has_flushed = true; });
  c.wait([&] { return has_flushed; }, "the flushes");
  const auto bytes = storage::read_file(c.h.fs, "one/shard-0/ROWS");
  REQUIRE(bytes);
  const LogIndex flushed = c.nodes[0]->node->replicas().at({1})->tablet().flushed().index;
  CHECK(std::ranges::any_of(storage::decode_row_sums(*bytes), [&](const auto& stored) {
    return stored.second.flushed == flushed && stored.second.sum.rows == 50;
  }));
}

TEST_CASE("the settings bound the moves to a node, and the snapshots that a node sends at once") {
  const auto [moves, snapshots] = GENERATE(table<uint32_t, uint32_t>({{1, 2}, {6, 1}, {6, 4}}));
  const auto settings = [&](size_t, NodeOptions& o) {
    o.ranges = 12;
    o.rebalancing = sharding::Rebalancing::kFixed;
    o.moves.per_node = moves;
    o.moves.snapshots_at_once = snapshots;
    o.snapshot_chunk_bytes = 1 << 10;
    o.snapshot_bytes_per_second = 10 << 10;
    o.store.compression = storage::Compression::kNone;
  };
  test::TestCluster c({.nodes = 1}, settings);
  write_many_keys(c, 120, 2000);
  c.add_node();
  const Snapshots& sender = c.nodes[0]->node->data_plane().snapshots();
  size_t most_moves = 0, most_snapshots = 0;
  const auto has_sent_all = [&] {
    const size_t started = std::ranges::count_if(sender.transfers(), &SnapshotTransfer::started);
    most_snapshots = std::max(most_snapshots, started);
    most_moves = std::max(most_moves, c.nodes[0]->node->directory().with_orders().size());
    return sender.metrics().sent.get() >= 12;
  };
  c.wait(has_sent_all, "the copies", 120 * kSecond);
  CHECK(most_moves == moves);
  CHECK(most_snapshots <= snapshots);
  CHECK(most_snapshots >= std::min(moves, snapshots));
}

}  // namespace cairn::server
