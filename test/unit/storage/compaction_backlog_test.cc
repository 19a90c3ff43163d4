// Writes slow down while compactions lag, and only then.
#include <catch2/catch.hpp>
#include <string>

#include "storage/tablet/write_pacer.h"
#include "tablet_fixture.h"
#include "test/support/starved_background.h"

namespace cairn::storage::test {
namespace {

// A store whose jobs of low priority get no processor until release().
class StarvedStore {
 public:
  explicit StarvedStore(StrategyKind strategy) {
    background_.starve();
    fixture.background = &background_;
    fixture.options.strategy = strategy;
    REQUIRE(fixture.open());
  }
  ~StarvedStore() { fixture.store.reset(); }

  void release() {
    background_.release();
    fixture.machine.settle();
  }
  void flush_runs(size_t count, uint64_t apart_ms = 0) {
    for (size_t run = 0; run < count; ++run) {
      WriteBatch batch;
      for (const char* end : {"a", "z"}) batch.put(end + std::to_string(index_), "value");
      time_ms_ += apart_ms;
      REQUIRE(fixture.tablet()->apply({.index = {++index_}, .term = {1}, .time_ms = time_ms_}, batch.bytes()));
      fixture.tablet()->flush();
      fixture.machine.settle();
    }
  }
  double delay() const { return write_delay_ns_per_byte(fixture.store->write_pressure()); }

  TabletFixture fixture;

 private:
  cairn::test::StarvedBackground background_{fixture.machine.background};
  uint64_t index_ = 0, time_ms_ = 1000;
};

}  // namespace

TEST_CASE("writes slow down ever more while runs pile up, but never stop") {
  StarvedStore starved(GENERATE(from_range(std::begin(kStrategyKinds), std::end(kStrategyKinds))));
  starved.flush_runs(kUnmergedRunsWithoutDelay);
  CHECK(starved.delay() == 0);
  starved.flush_runs(10);
  const double first = starved.delay();
  CHECK(first > 0);
  starved.flush_runs(10);
  CHECK(starved.delay() > 2 * first);
  starved.flush_runs(60);
  CHECK(starved.delay() == kSlowestForCompactionsNsPerByte);

  SECTION("until the compactions have caught up") { starved.release(); }
  SECTION("until the tablet is dropped") {
    REQUIRE(starved.fixture.store->drop({1}));
    starved.fixture.machine.settle();
  }
  CHECK(starved.delay() == 0);
}

TEST_CASE("the runs of closed time windows slow no writes down, also under the next strategy") {
  StarvedStore starved(StrategyKind::kTwcs);
  starved.flush_runs(2 * kUnmergedRunsWithoutDelay, starved.fixture.options.compaction.twcs.window_ms);
  starved.flush_runs(10);
  CHECK(starved.delay() == 0);
  SECTION("another strategy") { starved.fixture.store->set_strategy(StrategyKind::kStcs); }
  SECTION("a longer window") { starved.fixture.tablet()->set_windows({.window_ms = 86'400'000}); }
  starved.flush_runs(10);
  CHECK(starved.delay() == 0);
  starved.flush_runs(kUnmergedRunsWithoutDelay);
  CHECK(starved.delay() > 0);
}

}  // namespace cairn::storage::test
