// Which files of SSTables a store removes, and what it does about those that somebody else has removed.
#include <catch2/catch.hpp>

#include "storage/compaction/output_job.h"
#include "tablet_fixture.h"

using namespace cairn;
using namespace cairn::storage;
using namespace cairn::storage::test;

namespace {
constexpr uint64_t kRowsOfATable = 50;

// Each table gets other rows.
void write_tables(TabletFixture& f, uint64_t tables) {
  for (uint64_t index = 1; index <= tables * kRowsOfATable; ++index) {
    put(f.tablet(), index, "key" + std::to_string(index % kRowsOfATable) + "." + std::to_string(index), "value");
    if (index % kRowsOfATable != 0) continue;
    f.tablet()->flush();
    f.machine.settle();
  }
}

std::string path_of_first_table(TabletFixture& f) { return sstable_path("/data/sst", f.tablet()->tables().front().id); }
}  // namespace

TEST_CASE("garbage collection removes only orphaned SSTables, at any step of a compaction",
          "[start-collects-live-table]") {
  const std::string leftover = sstable_path("/data/sst", (uint64_t{1} << 48) + 1000);
  bool compacts = true;
  for (int steps = 0; compacts; ++steps) {
    TabletFixture f;
    f.options.strategy = StrategyKind::kStcs;
    f.options.compaction.stcs.min_threshold = 8;
    REQUIRE(f.open());
    write_tables(f, 4);
    REQUIRE(f.tablet()->tables().size() == 4);
    REQUIRE(write_file_atomic(f.fs, leftover, "half a table"));
    f.options.compaction.stcs.min_threshold = 3;
    REQUIRE(f.open());
    CHECK(f.store->leftovers() == std::vector{leftover});
    f.tablet()->set_strategy(StrategyKind::kStcs);
    REQUIRE(f.tablet()->stats().compacting);
    for (int step = 0; step < steps; ++step) compacts = f.machine.step();
    REQUIRE(f.store->collect_garbage());
    f.machine.settle();
    CHECK(!*f.fs.exists(leftover));
    REQUIRE(f.open());
    CHECK(!f.tablet()->stats().corrupt);
    CHECK(f.everything(f.tablet()).size() == 4 * kRowsOfATable);
  }
}

TEST_CASE("a running store writes an SSTable again whose file was removed") {
  TabletFixture f;
  REQUIRE(f.open());
  write_tables(f, 1);
  const std::string path = path_of_first_table(f);
  REQUIRE(f.fs.remove(path));

  f.faulty.set_policy(failing([](FileOp op, const std::string&) { return op == FileOp::kWrite; }, ErrorCode::kNoSpace));
  f.store->look_for_missing_tables();
  f.machine.settle();
  CHECK(f.fs.list("/data/sst")->empty());
  CHECK(f.corruptions.empty());

  f.faulty.set_policy({});
  f.store->look_for_missing_tables();
  f.machine.settle();
  CHECK(f.fs.list("/data/sst")->size() == 1);
  REQUIRE(f.open());
  CHECK(f.everything(f.tablet()).size() == kRowsOfATable);
}

TEST_CASE("an SSTable that was cut off and removed damages its tablet") {
  TabletFixture f;
  REQUIRE(f.open());
  write_tables(f, 1);
  const std::string path = path_of_first_table(f);
  REQUIRE((*f.fs.open(path, OpenMode::kReadWrite))->truncate(10));
  REQUIRE(f.fs.remove(path));
  f.store->look_for_missing_tables();
  f.machine.settle();
  CHECK(f.corruptions.size() == 1);
}
