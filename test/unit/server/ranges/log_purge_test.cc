#include "server/ranges/log_truncation.h"

#include <catch2/catch.hpp>

#include "storage/tablet/tablet.h"
#include "test/support/test_cluster.h"

using namespace cairn;
using namespace cairn::server;

TEST_CASE("when many ranges pin the WAL, only a few are flushed at a time") {
  constexpr size_t kRanges = 3 * LogTruncation::kFlushesAtOnce;
  test::TestCluster c([](size_t /*node*/, NodeOptions& options) { options.ranges = kRanges; });
  Node& node = *c.nodes[0]->node;
  std::vector<RangeId> ranges;
  for (const auto& [id, row] : node.directory().ranges()) ranges.push_back(id);
  const auto flushed = [&] {
    c.h.run_for(200 * kMillisecond);
    return static_cast<size_t>(std::ranges::count_if(
        ranges, [&](RangeId id) { return node.replicas().at(id)->tablet().flushed().index.value > 0; }));
  };
  REQUIRE(flushed() == 0);
  LogTruncation purge(node.data_plane().ranges());
  const bool above_budget = GENERATE(false, true);
  if (!above_budget) purge.flush_in_turn(ranges);
  for (size_t done = LogTruncation::kFlushesAtOnce; done <= kRanges; done += LogTruncation::kFlushesAtOnce) {
    for (int tick = 0; tick < 2; ++tick)
      purge.flush_tablets_pinning_log(above_budget ? ranges : std::vector<RangeId>());
    CHECK(flushed() == done);
  }
}
