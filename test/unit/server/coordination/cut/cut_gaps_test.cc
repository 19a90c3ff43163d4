// A snapshot of a cluster with a dead node has all that is available, and names the rest.
#include <catch2/catch.hpp>

#include "server/cluster/wire/requests.h"
#include "server/coordination/cut/consistent_cut_coordinator.h"
#include "test/support/test_cluster.h"

namespace cairn::test {
namespace {

// Besides `default`, there is the keyspace `frail`, which may suffer from the death of the third node.
struct FrailKeyspace : TestCluster {
  using Gaps = server::CutScope::Gaps;
  static constexpr uint32_t kNumber = 1, kRanges = 6;

  FrailKeyspace(server::Replication replication, uint32_t replicas, uint32_t count = 3)
      : TestCluster({.nodes = count},
                    [count](size_t, server::NodeOptions& options) { options.replication_factor = count; }) {
    server::KeyspaceRecord record{.strategy = {}, .name = "frail", .number = kNumber, .ranges = kRanges};
    record.replication = replication;
    record.replication_factor = replicas;
    REQUIRE_THAT(submit({.kind = server::Request::Kind::kCreateKeyspace, .text = record.encode()}),
                 !Catch::StartsWith("-"));
    h.run_for(3 * kSecond);
  }

  Result<server::Cut> take_cut(const server::CutScope& scope) {
    std::optional<Result<server::Cut>> cut;
    nodes[0]->node->data_plane().cuts().take_cluster_snapshot([&](Result<server::Cut> got) { cut = std::move(got); },
                                                              scope);
    wait([&] { return cut.has_value(); }, "the snapshot");
    return *cut;
  }

  // Returns the gap of `frail`, after it has checked that every range is either in the snapshot or in that gap.
  server::KeyspaceGap gap_of_next_cut() {
    const Result<server::Cut> cut = take_cut({.allowed_gaps = Gaps::kAny, .replaced = {0}});
    REQUIRE((cut ? "" : cut.error().message) == "");
    REQUIRE(cut->gaps.size() == 1);
    const server::KeyspaceGap& gap = cut->gaps.front();
    CHECK((gap.name == "frail" && gap.awaits_node));
    for (const auto& [id, range] : nodes[0]->node->directory().ranges()) {
      const auto is_it = [wanted = id](const server::CutPart& part) { return part.range.id == wanted; };
      CHECK(std::ranges::count_if(cut->parts, is_it) + std::ranges::count(gap.missing_ranges, id) == 1);
    }
    return gap;
  }
};

TEST_CASE("a cluster snapshot names the absent replicas that may have acknowledged writes alone") {
  FrailKeyspace c(GENERATE(server::Replication{.protocol = consensus::Protocol::kQuorum, .sloppy = true},
                           server::Replication{.protocol = consensus::Protocol::kQuorum, .write_quorum = 1}),
                  3);
  CHECK(c.take_cut({.allowed_gaps = FrailKeyspace::Gaps::kAny}).value().gaps.empty());
  const NodeId dead = c.nodes[2]->node->identity().node;
  c.stop(*c.nodes[2]);
  const server::KeyspaceGap gap = c.gap_of_next_cut();
  CHECK((gap.missing_ranges.empty() && gap.absent_nodes == std::vector{dead}));
}

TEST_CASE("a cluster snapshot leaves out unavailable ranges only if its scope allows that") {
  using Gaps = FrailKeyspace::Gaps;
  FrailKeyspace c({.protocol = GENERATE(consensus::Protocol::kRaft, consensus::Protocol::kQuorum)}, 1);
  c.stop(*c.nodes[2]);
  const size_t missing = c.gap_of_next_cut().missing_ranges.size();
  CHECK((missing > 0 && missing < FrailKeyspace::kRanges));
  CHECK_FALSE(c.take_cut({.allowed_gaps = Gaps::kAny, .replaced = {FrailKeyspace::kNumber}}).has_value());
  CHECK_FALSE(c.take_cut({.allowed_gaps = Gaps::kAbsentReplicas}).has_value());
  CHECK(c.take_cut({.only = {0}}).has_value());
}

TEST_CASE("a snapshot leaves out ranges that have a majority but cannot commit") {
  FrailKeyspace c({.protocol = consensus::Protocol::kMultiPaxos, .write_quorum = 4}, 5, 5);
  c.stop(*c.nodes[3]);
  c.stop(*c.nodes[4]);
  CHECK(c.gap_of_next_cut().missing_ranges.size() == FrailKeyspace::kRanges);
}

TEST_CASE("a transaction whose deciding range is dead does not block a cluster snapshot") {
  FrailKeyspace c({.protocol = consensus::Protocol::kRaft}, 1);
  HarnessNode& dying = *c.nodes[2];
  REQUIRE(c.ask(dying, {"SELECT", "1"}) == "+OK\r\n");
  const server::Directory& directory = dying.node->directory();
  const KeyspaceId keyspace = directory.keyspace_named("frail").value();
  const auto key_on = [&](HarnessNode& node) {
    for (size_t number = 0;; ++number) {
      const std::string key = std::to_string(number);
      const RangeId range = directory.range_map().locate({keyspace, sharding::key_slot(key)}).value();
      if (c.find_leader(range) == &node) return std::pair(key, range);
    }
  };
  const auto own = key_on(dying), other = key_on(*c.nodes[1]);
  const server::Replica& participant = *c.nodes[1]->node->replicas().at(other.second);
  const LogIndex before = participant.applied();
  // The range with the larger write decides.
  dying.session->on_input(request({"MSET", own.first, std::string(100, 'v'), other.first, "1"}));
  c.wait([&] { return participant.applied() > before; }, "the intent");
  c.stop(dying);
  CHECK(std::ranges::count(c.gap_of_next_cut().missing_ranges, other.second) == 1);
}

}  // namespace
}  // namespace cairn::test
