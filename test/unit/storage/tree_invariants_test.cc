// The checkers of versions and compaction plans accept what a tablet does, and name what is wrong with a broken update.
#include <catch2/catch.hpp>

#include "storage/compaction/plan_invariants.h"
#include "storage/compaction/strategy.h"
#include "storage/tablet/tablet_impl.h"
#include "storage/version/version_invariants.h"
#include "tablet_fixture.h"

namespace cairn::storage {
namespace {

std::string violation_or_none(const char* violation) { return violation != nullptr ? violation : "none"; }

// Makes a tablet with three runs of one table each, which all have the keys "a" and "z".
const TabletImpl& tablet_of_three_runs(test::TabletFixture& fixture) {
  fixture.options.strategy = StrategyKind::kStcs;
  fixture.options.compaction.stcs.min_threshold = 4;
  REQUIRE(fixture.open());
  Tablet* tablet = fixture.tablet();
  for (uint64_t index = 1; index <= 6; index += 2) {
    test::put(tablet, index, "a", "value");
    test::put(tablet, index + 1, "z", "value");
    tablet->flush();
    fixture.machine.settle();
  }
  REQUIRE(tablet->tables().size() == 3);
  return dynamic_cast<const TabletImpl&>(*tablet);
}

TEST_CASE("an edit that makes tables of a run overlap or forgets their bytes breaks an invariant of the version") {
  test::TabletFixture fixture;
  Version version = *tablet_of_three_runs(fixture).version();
  CHECK(violation_or_none(check_invariants(version)) == "none");

  const Run oldest = version.runs.back();
  version.runs.pop_back();
  SECTION("the oldest table is dropped, and the total stays") {
    CHECK(violation_or_none(check_invariants(version)) == "the byte total differs from the sum of the tables");
  }
  SECTION("the oldest table moves into a run that has its keys") {
    Run& run = version.runs.back();
    run.tables.push_back(oldest.tables.front());
    run.filters.push_back(oldest.filters.front());
    run.infos.emplace_back(oldest.infos.front()).run = run.number;
    CHECK(violation_or_none(check_invariants(version)) == "the tables of a run overlap or are unsorted");
  }
}

TEST_CASE("a compaction that skips a run or names a missing table breaks an invariant of its plan") {
  test::TabletFixture fixture;
  const std::vector<SstableInfo> tables = tablet_of_three_runs(fixture).tables();
  CompactionPlan plan = make_size_tiered({.min_threshold = 3})->pick({tables, {}}).value_or(CompactionPlan());
  const auto violation = [&] { return violation_or_none(check_invariants(plan, tables)); };
  REQUIRE(plan.inputs.size() == 3);
  CHECK(violation() == "none");

  SECTION("an input has been deleted") {
    plan.inputs.push_back(tables.front().id + 1);
    CHECK(violation() == "an input of a compaction does not exist");
  }
  SECTION("the middle run is left out") {
    std::erase(plan.inputs, tables.at(1).id);
    CHECK(violation() == "older rows would lie ahead of newer ones");
    plan.output_run = tables.back().run;
    CHECK(violation() == "newer rows would lie behind older ones");
  }
  SECTION("the newest table is dropped unread") {
    plan.kind = CompactionPlan::Kind::kDrop;
    plan.inputs = {tables.front().id};
    CHECK(violation() == "a dropped table hides older rows");
  }
}

}  // namespace
}  // namespace cairn::storage
