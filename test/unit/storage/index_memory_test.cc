// The memory that the indexes and filters of SSTables take beside the files.
#include <fmt/format.h>

#include <catch2/catch.hpp>

#include "base/random.h"
#include "storage/sstable/sstable.h"
#include "storage/version/filter_choice.h"
#include "tablet_fixture.h"
#include "test/support/reshapes.h"

namespace cairn::storage::test {
namespace {

enum class SizedValues : uint8_t { kRandom1000, kRandom100, kJson };

std::string sized_key(uint64_t number) { return fmt::format("user:{:012}", number); }

std::string sized_value(SizedValues kind, Random& random) {
  std::string value;
  if (kind == SizedValues::kJson) {
    while (value.size() < 950) {
      const uint64_t product = random.next(), quantity = random.below(10);
      value += fmt::format(R"({{"product":"{:016x}","currency":"EUR","status":"delivered","quantity":{}}},)", product,
                           quantity);
    }
    return value;
  }
  const size_t bytes = kind == SizedValues::kRandom100 ? 100 : 1000;
  while (value.size() < bytes) put_u32(value, static_cast<uint32_t>(random.next()));
  return value;
}

// A store with the daemon's blocks and compactions.
struct SizedStore : TabletFixture {
  SizedStore() { options = {.memtable_bytes = 1 << 20, .compaction = {}, .io = {}}; }
  // Writes rows in the order of their keys, from the key with the number `from` on.
  void load(Tablet* to, SizedValues kind, uint64_t from, uint64_t rows) {
    for (uint64_t i = from; i < from + rows; ++i) {
      put(to, ++index, sized_key(i), sized_value(kind, random));
      if (i % 500 == 0) machine.settle();
    }
    to->flush();
    machine.settle();
  }
  void compact(Tablet* which) {
    bool done = false;
    which->compact([&](const Result<void>& result) { done = result.has_value(); });
    while (!done && (machine.step() || machine.loop.fire_timer())) {
    }
    REQUIRE(done);
    machine.settle();
  }
  // Lets the store look at its filters, and read those that it wants.
  void settle() {
    bool has_passed = false;
    machine.loop.run_after(3500 * kMillisecond, [&] { has_passed = true; });
    for (machine.settle(); !has_passed; machine.settle()) machine.loop.fire_timer();
  }
  // Counts the blocks that lookups of 200 absent keys search.
  uint64_t searches_in_vain(Tablet* in, uint64_t from = 0) {
    const uint64_t before = in->stats().amplification.runs_probed;
    for (uint64_t i = from; i < from + 200; ++i) REQUIRE(!read(in, sized_key(i) + "-"));
    return in->stats().amplification.runs_probed - before;
  }
  uint64_t index_bytes() const { return store->resources().index_bytes; }
  double index_percent() const {
    return 100.0 * static_cast<double>(index_bytes()) / static_cast<double>(store->table_bytes());
  }
  SeededRandom random{1};
  uint64_t index = 0;
};

// Two tablets have 5,000 and 4,000 rows, and there is room for the filter of one of them.
struct ShortOfFilters : SizedStore {
  ShortOfFilters() {
    options.index_bytes_max = 11'500;
    REQUIRE(open());
    load(tablet(1), SizedValues::kRandom100, 0, 5000);
    compact(tablet(1));
    load(tablet(2), SizedValues::kRandom100, 0, 4000);
    settle();
    REQUIRE(searches_in_vain(tablet(1)) >= 180);
  }
};

}  // namespace

TEST_CASE("blocks reach their stored size however well the rows compress, up to a limit on their raw size") {
  MemoryFileSystem fs;
  SeededRandom random(2);
  auto writer = SstableWriter::create(fs, "/1.sst", 1, {.stored_block_bytes = 4096});
  REQUIRE(writer);
  constexpr uint64_t kPart = 2000;  // The rows are random, then JSON, then all alike, and then random again.
  for (uint64_t i = 0; i < 4 * kPart; ++i) {
    const SizedValues kind = i / kPart == 1 ? SizedValues::kJson : SizedValues::kRandom100;
    const std::string value = i / kPart == 2 ? std::string(1000, 'x') : sized_value(kind, random);
    REQUIRE((*writer)->add({sized_key(i), value, OpKind::kPut, 1, 1}));
  }
  REQUIRE((*writer)->finish(1, 0));
  const auto table = Sstable::open(fs, "/1.sst", 1);
  REQUIRE(table);
  for (const uint64_t part : {0, 1, 3}) {
    const uint32_t stored = (*table)->stored_bytes((*table)->block_for(sized_key(part * kPart + kPart / 2)));
    CHECK((stored > 3000 && stored < 5000));
  }
  size_t raw_max = 0;
  for (uint32_t i = 0; i < (*table)->blocks(); ++i)
    raw_max = std::max(raw_max, (*(*table)->read_block(i))->raw().size());
  CHECK((raw_max > 15'000 && raw_max < 18'000));
}

TEST_CASE("a store writes large blocks only while its tables exceed the limit") {
  SizedStore f;
  f.options.large_blocks_from_bytes = 400 << 10;
  REQUIRE(f.open());
  const auto index_of_new_tablet = [&](uint64_t range, uint64_t rows) {
    const uint64_t before = f.index_bytes();
    f.load(f.tablet(range), SizedValues::kJson, 0, rows);
    return f.index_bytes() - before;
  };
  const uint64_t small = index_of_new_tablet(1, 500);
  index_of_new_tablet(2, 3000);
  REQUIRE(f.store->table_bytes() > f.options.large_blocks_from_bytes);
  CHECK(index_of_new_tablet(3, 500) < small * 6 / 10);
  for (uint64_t i = 0; i < 500; ++i) REQUIRE(f.read(f.tablet(3), sized_key(i)).value_or("").starts_with("{"));
  REQUIRE(f.store->drop({2}));
  REQUIRE(f.store->drop({3}));
  f.machine.settle();
  CHECK(index_of_new_tablet(4, 500) > small * 9 / 10);
}

TEST_CASE("the filters of the oldest runs go first, and those of the newest never") {
  const auto held = [](uint64_t bytes, bool is_oldest = false) { return RunMemory{0, bytes, bytes, is_oldest}; };
  using Holds = std::vector<bool>;
  std::vector<RunMemory> runs{held(100), held(300), held(600, true), held(50), held(400, true)};
  CHECK(choose_filters_within_budget(runs, 1450).holds == Holds{true, true, true, true, true});
  CHECK(choose_filters_within_budget(runs, 1449).holds == Holds{true, true, false, true, true});
  CHECK(choose_filters_within_budget(runs, 849).holds == Holds{true, true, false, true, false});
  CHECK(choose_filters_within_budget(runs, 0).holds == Holds{true, false, false, true, false});
  CHECK(choose_filters_within_budget(runs, 0).least_bytes == 150);
  runs[2].held_filter_bytes = 0;
  CHECK_FALSE(choose_filters_within_budget(runs, 1600).holds[2]);
  CHECK(choose_filters_within_budget(runs, 1700).holds[2]);
  const std::vector<RunMemory> windows{held(10), held(10), held(10), held(10), held(10), held(10, true)};
  CHECK(choose_filters_within_budget(windows, 0).holds == Holds{true, true, true, false, false, false});
}

TEST_CASE("the choice of filters to keep in memory is stable once it is applied") {
  SeededRandom random(3);
  for (int round = 0; round < 2000; ++round) {
    std::vector<RunMemory> runs(random.between(1, 12));
    for (RunMemory& run : runs) {
      run = {random.below(20), random.below(200), 0, random.chance(0.3) || &run == &runs.back()};
      run.held_filter_bytes = random.chance(0.5) ? run.filter_bytes : random.below(run.filter_bytes + 1);
    }
    const uint64_t limit = random.below(1500);
    const std::vector<bool> holds = choose_filters_within_budget(runs, limit).holds;
    for (size_t i = 0; i < runs.size(); ++i) runs[i].held_filter_bytes = holds[i] ? runs[i].filter_bytes : 0;
    REQUIRE(choose_filters_within_budget(runs, limit).holds == holds);
  }
}

TEST_CASE("a store beyond its limit drops filters, serves all rows, and reads the filters again when they fit") {
  ShortOfFilters f;
  const auto check_limit = [&] {
    CHECK(f.index_bytes() <= f.options.index_bytes_max);
    CHECK(f.store->resources().all_index_bytes > f.options.index_bytes_max);
    CHECK(f.searches_in_vain(f.tablet(1)) >= 180);
    CHECK(f.searches_in_vain(f.tablet(2)) < 20);
    for (uint64_t i = 0; i < 5000; i += 7) REQUIRE(f.read(f.tablet(1), sized_key(i)).value_or("").size() == 100);
  };
  check_limit();
  REQUIRE(f.open());  // The start reads only the filters that fit.
  check_limit();
  for (int round = 0; round < 2; ++round) {
    REQUIRE(f.store->drop({2}));
    f.settle();
    CHECK(f.searches_in_vain(f.tablet(1)) < 20);
    CHECK(f.store->resources().all_index_bytes == 0);
    f.load(f.tablet(2), SizedValues::kRandom100, 0, 4000);
    f.settle();
    check_limit();
  }
}

TEST_CASE("a deletion hides its row in a run without a filter, through compactions, a split and a start") {
  ShortOfFilters f;
  for (uint64_t i = 0; i < 5000; i += 100) {
    remove(f.tablet(1), ++f.index, sized_key(i));
    f.tablet(1)->flush();
    f.machine.settle();
  }
  bool is_split = false;
  f.store->reshape(split_of({1}, sized_key(2500), {1}, {3}),
                   [&](const Result<void>& result) { is_split = result.has_value(); });
  f.settle();
  REQUIRE(is_split);
  CHECK(f.index_bytes() <= f.options.index_bytes_max);
  REQUIRE(f.open());
  for (uint64_t i = 0; i < 5000; i += 50)
    REQUIRE(f.read(f.tablet(i < 2500 ? 1 : 3), sized_key(i)).has_value() == (i % 100 != 0));
}

TEST_CASE("a filter that cannot be read is tried again, and a damaged one is reported") {
  ShortOfFilters f;
  const std::string path = fmt::format("/data/sst/{:016x}.sst", f.tablet(1)->tables().at(0).id);
  REQUIRE(f.store->drop({2}));
  SECTION("the read fails") {
    f.faulty.set_policy(
        failing([&](FileOp op, const std::string& file) { return op == FileOp::kRead && file == path; }));
    for (int i = 0; i < 40; ++i) f.settle();
    f.faulty.set_policy({});
    REQUIRE((f.unread_filters.size() >= 5 && f.unread_filters.size() <= 8));  // The pauses double, for 140 s.
    CHECK(f.unread_filters.front().message.contains(path));
    CHECK(f.searches_in_vain(f.tablet(1)) >= 180);
    for (int i = 0; i < 20; ++i) f.settle();
    CHECK(f.searches_in_vain(f.tablet(1)) < 20);
    CHECK(f.corruptions.empty());
  }
  SECTION("the filter is damaged") {
    const uint64_t offset = (*Sstable::open(f.fs, path, 0))->properties().filter.offset;
    REQUIRE((*f.fs.open(path, OpenMode::kReadWrite))->write_at(offset + 20, "damage"));
    f.settle();
    CHECK(f.corruptions.size() == 1);
    REQUIRE(f.open());
    CHECK(f.tablet(1)->stats().corrupt);
  }
}

TEST_CASE("a start with many filters leaves those of the oldest runs to the background") {
  SizedStore f;
  f.options.start_filter_bytes = 1000;
  REQUIRE(f.open());
  f.load(f.tablet(), SizedValues::kRandom100, 0, 5000);
  f.compact(f.tablet());
  REQUIRE(f.open());
  CHECK(f.searches_in_vain(f.tablet()) >= 180);
  CHECK(f.store->resources().all_index_bytes == 0);  // Status has nothing to say.
  f.settle();
  CHECK(f.searches_in_vain(f.tablet()) < 20);
}

TEST_CASE("a compaction closes its tables at the limit of rows, and a start opens many of them") {
  SizedStore f;
  f.options.table_rows_max = 50;
  REQUIRE(f.open());
  for (const uint64_t range : {1, 2}) {
    for (const uint64_t from : {0, 2000}) f.load(f.tablet(range), SizedValues::kRandom100, from, 3000);
    f.compact(f.tablet(range));
    for (const SstableInfo& table : f.tablet(range)->tables()) REQUIRE(table.entries <= 50);
  }
  const auto rows = f.everything(f.tablet(1));
  REQUIRE(rows.size() == 5000);
  const uint64_t lost = f.tablet(2)->tables().at(70).id;
  f.store.reset();
  REQUIRE(f.fs.remove(fmt::format("/data/sst/{:016x}.sst", lost)));
  REQUIRE(f.open());
  CHECK(f.everything(f.tablet(1)) == rows);
  CHECK(f.searches_in_vain(f.tablet(1)) < 20);
  CHECK(f.tablet(2)->stats().corrupt);
}

// `test_storage -s "indexes and filters take*"` prints the shares behind docs/operating/hardware.md.
TEST_CASE("indexes and filters take a small share of the files") {
  const auto [kind, rows, small_max, large_max] =
      GENERATE(table<SizedValues, uint64_t, double, double>({{SizedValues::kRandom1000, 20'000, 0.5, 0.35},
                                                             {SizedValues::kRandom100, 100'000, 1.7, 1.5},
                                                             {SizedValues::kJson, 40'000, 2.0, 0.8}}));
  SizedStore f;
  f.options.memtable_bytes = 64 << 20;
  // The oldest run has a little more than four fifths of the rows.
  const auto percent_after_load = [&] {
    REQUIRE(f.open());
    REQUIRE(f.store->drop({1}));
    f.load(f.tablet(2), kind, 0, 1);  // The tables are not empty when the others are written.
    f.load(f.tablet(1), kind, 0, rows / 100 * 81);
    f.compact(f.tablet(1));
    f.load(f.tablet(1), kind, rows, rows / 100 * 17);
    REQUIRE(f.tablet(1)->stats().runs == 2);
    return f.index_percent();
  };
  const double with_small_blocks = percent_after_load();
  f.options.large_blocks_from_bytes = 0;
  const double with_large_blocks = percent_after_load();
  f.options.index_bytes_max = 0;
  REQUIRE(f.open());
  const double at_the_limit = f.index_percent();
  CAPTURE(rows, f.store->table_bytes());
  CHECK(with_small_blocks < small_max);
  CHECK(with_large_blocks < large_max);
  CHECK(at_the_limit < 0.45);
  CHECK(f.store->resources().least_index_bytes == f.index_bytes());
  CHECK(f.read(f.tablet(1), sized_key(5)));
}

}  // namespace cairn::storage::test
