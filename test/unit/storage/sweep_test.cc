// The space of deleted rows comes back although nothing more is written.
#include <catch2/catch.hpp>

#include "tablet_fixture.h"

namespace cairn::storage::test {
namespace {

// Rows under "a" and "z" stay. Those under "list" fill most of the tables.
struct SweptTablet : TabletFixture {
  static constexpr uint64_t kRows = 1200, kValueBytes = 200;
  static std::string key(uint64_t number) { return "list" + std::to_string(10'000 + number); }

  explicit SweptTablet(StrategyKind kind) {
    options.strategy = kind;
    options.memtable_bytes = 128U << 10;
    options.compaction.tombstones = {};
    REQUIRE(open());
    for (uint64_t number = 0; number < kRows; ++number) {
      write(key(number));
      if (number % 50 == 0) write((number % 100 == 0 ? "a" : "z") + std::to_string(number));
      machine.settle();
    }
    tablet()->flush();
    rest();
  }
  void write(const std::string& name, size_t bytes = kValueBytes) {
    std::string& value = model[name];
    for (value.clear(); value.size() < bytes;) value += static_cast<char>(machine.random.next());
    put(tablet(), ++index, name, value);
  }
  void erase(const std::string& name) {
    model.erase(name);
    remove(tablet(), ++index, name);
  }
  void erase_prefix(const std::string& prefix) {
    std::erase_if(model, [&](const auto& row) { return row.first.starts_with(prefix); });
    WriteBatch batch;
    batch.remove_prefix(prefix);
    REQUIRE(tablet()->apply(at(++index), batch.bytes()));
  }
  // Until no timer is left.
  void rest() {
    const Instant began = machine.clock.now();
    for (machine.settle(); machine.loop.fire_timer(); machine.settle())
      REQUIRE(machine.clock.now() < began + 60 * kSecond);
  }
  uint64_t bytes() { return tablet()->stats().sstable_bytes; }
  uint64_t rewritten() { return tablet()->stats().amplification.compacted_out_bytes; }

  uint64_t index = 0;
  std::map<std::string, std::string> model;
};

}  // namespace

TEST_CASE("an idle tablet gives back the space of what was deleted, under every strategy and after a start") {
  const StrategyKind kind = GENERATE(from_range(std::begin(kStrategyKinds), std::end(kStrategyKinds)));
  const std::string how = GENERATE("prefix", "trim", "rows", "overwritten");
  const bool restarts = GENERATE(false, true);
  CAPTURE(to_string(kind), how, restarts);
  SweptTablet f(kind);
  const uint64_t before = f.bytes();
  REQUIRE(before > SweptTablet::kRows * SweptTablet::kValueBytes);
  if (how == "prefix") f.erase_prefix("list");
  if (how == "trim") f.erase_prefix("list10");
  for (uint64_t number = 0; number < SweptTablet::kRows; ++number) {
    if (how == "rows" && number % 10 != 0) f.erase(SweptTablet::key(number));
    if (how == "overwritten") f.write(SweptTablet::key(number), 1);
  }
  if (restarts) {
    f.tablet()->flush();
    f.machine.settle();
    REQUIRE(f.open());
  }
  const uint64_t rewritten = f.rewritten();
  f.rest();
  CHECK(f.bytes() < before / 3);
  CHECK(f.rewritten() - rewritten < before / 2);
  f.tablet()->flush();
  f.rest();
  REQUIRE(f.open());
  f.rest();
  CHECK(f.rewritten() == 0);
  CHECK(f.everything(f.tablet()) == f.model);
}

TEST_CASE("no compaction is started for a few obsolete rows, nor for overwritten ones while writes go on") {
  SweptTablet f(StrategyKind::kTwcs);
  const auto swept = [&] {
    const auto cause = static_cast<size_t>(CompactionCause::kTombstones);
    return f.store->metrics().moved[static_cast<size_t>(StrategyKind::kTwcs)][cause].read.get();
  };
  for (uint64_t number = 0; number < SweptTablet::kRows; number += 20) f.erase(SweptTablet::key(number));
  f.rest();
  CHECK(swept() == 0);
  for (uint64_t number = 0; number < SweptTablet::kRows; ++number) {
    f.write(SweptTablet::key(number));
    f.machine.settle();
    if (number % 100 == 99) f.machine.loop.fire_timer();
  }
  f.machine.settle();
  CHECK(swept() == 0);
}

TEST_CASE("a large deleted prefix leaves the disk while writes go on") {
  SweptTablet f(GENERATE(from_range(std::begin(kStrategyKinds), std::end(kStrategyKinds))));
  const uint64_t before = f.bytes();
  f.erase_prefix("list");
  for (const Instant until = f.machine.clock.now() + 20 * kSecond; f.machine.clock.now() < until;) {
    for (int i = 0; i < 20; ++i) f.write("busy");
    REQUIRE(f.machine.loop.fire_timer());
    f.machine.settle();
  }
  CHECK(f.bytes() < before / 3);
  CHECK(f.everything(f.tablet()) == f.model);
}

TEST_CASE("tombstones that reads have passed are flushed and cleared away, however few bytes that frees") {
  TabletFixture f;
  f.options.strategy = GENERATE(from_range(std::begin(kStrategyKinds), std::end(kStrategyKinds)));
  f.options.memtable_bytes = f.options.memtable_budget_bytes = 1U << 30;
  f.options.compaction = {};
  f.options.compaction.reads.rows_min = 1000;
  REQUIRE(f.open());
  for (uint64_t number = 0; number < 2000; ++number) put(f.tablet(), 1 + number, SweptTablet::key(number), "v");
  f.tablet()->flush();
  for (uint64_t number = 1; number < 2000; ++number) remove(f.tablet(), 2000 + number, SweptTablet::key(number));
  const auto rest = [&] {
    for (f.machine.settle(); f.machine.loop.fire_timer();) f.machine.settle();
  };
  rest();
  REQUIRE(f.tablet()->stats().entries_estimate == 3999);
  CHECK(f.everything(f.tablet()).size() == 1);
  rest();
  CHECK(f.tablet()->stats().entries_estimate < 100);
  CHECK(f.everything(f.tablet()).size() == 1);
}

TEST_CASE("a flush leaves out the rows that a prefix of its own memtable has deleted") {
  SweptTablet f(StrategyKind::kIcs);
  const uint64_t before = f.tablet()->stats().amplification.flushed_bytes;
  for (int i = 0; i < 200; ++i) f.write("short" + std::to_string(i));
  f.erase_prefix("short");
  f.write("short7");
  f.tablet()->flush();
  f.machine.settle();
  CHECK(f.tablet()->stats().amplification.flushed_bytes - before < 10 * SweptTablet::kValueBytes);
  CHECK(f.everything(f.tablet()) == f.model);
}

}  // namespace cairn::storage::test
