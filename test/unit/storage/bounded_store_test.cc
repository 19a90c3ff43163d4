// What a store holds is bounded for all of its tablets together: open files, running jobs, and the block cache.
#include <catch2/catch.hpp>

#include "storage/cache/page_cache_policy.h"
#include "storage/compaction/output_job.h"
#include "storage/io/table_cache.h"
#include "tablet_fixture.h"

namespace cairn::storage {
namespace {

struct ManyTablets : test::TabletFixture {
  static constexpr uint64_t kTablets = 40, kRows = 50;
  using TabletFixture::TabletFixture;

  static std::string value(uint64_t range, uint64_t row) { return std::to_string(range * row) + std::string(200, '.'); }
  void write_all(uint64_t round) {
    for (uint64_t range = 1; range <= kTablets; ++range) {
      for (uint64_t row = 1; row <= kRows; ++row)
        test::put(tablet(range), round * kRows + row, "k" + std::to_string(row), value(range, row));
      tablet(range)->flush();
    }
  }
  void read_all() {
    for (uint64_t row = 1; row <= kRows; ++row) {
      for (uint64_t range = 1; range <= kTablets; ++range)
        REQUIRE(read(tablet(range), "k" + std::to_string(row)) == value(range, row));
    }
  }
};

TEST_CASE("a store with more SSTables than open files flushes, compacts, reads and opens again") {
  ManyTablets f(GENERATE(1U, 2U, 3U));
  f.options.open_tables_max = 3;
  REQUIRE(f.open());
  uint64_t most_open = 0, most_unfinished = 0;
  for (uint64_t round = 0; round < 4; ++round) {
    f.write_all(round);
    while (f.machine.step()) {
      most_open = std::max(most_open, f.store->resources().open_tables);
      most_unfinished = std::max(most_unfinished, f.store->resources().job_bytes);
    }
  }
  CHECK(f.store->metrics().compactions.get() >= ManyTablets::kTablets);
  CHECK(most_open == 3);
  CHECK(most_unfinished <= 20U << 20);
  f.read_all();
  REQUIRE(f.open());
  CHECK(f.store->resources().open_tables == 3);
  f.read_all();
  CHECK(f.store->resources().index_bytes > 0);
  REQUIRE(f.store->drop_all(f.store->tablets()));
  f.machine.settle();
  CHECK(f.store->resources().index_bytes == 0);
  CHECK(f.store->resources().open_tables == 0);
}

TEST_CASE("a closed SSTable whose file is deleted marks only its own tablet as corrupt") {
  ManyTablets f;
  REQUIRE(f.open());
  f.write_all(0);
  f.machine.settle();
  f.store->set_open_tables_max(0);
  REQUIRE(f.fs.remove(sstable_path("/data/sst", f.tablet(7)->tables().at(0).id)));
  if (GENERATE(false, true)) {
    f.store->look_for_missing_tables();
  } else {
    CHECK_THAT(f.read(f.tablet(7), "k1").value_or(""), Catch::Contains("is missing"));
  }
  f.machine.settle();
  REQUIRE(f.corruptions.size() == 1);
  CHECK(f.corruptions[0].first == RangeId{7});
  CHECK(f.read(f.tablet(8), "k1") == ManyTablets::value(8, 1));
}

TEST_CASE("the table cache closes the least recently used file that nobody reads") {
  MemoryFileSystem fs;
  TableCache cache;
  cache.set_files_max(2);
  const std::string path = "/table";
  REQUIRE(write_file_atomic(fs, path, "rows"));
  const CachedFile a(fs, path, OpenMode::kRead, cache), b(fs, path, OpenMode::kRead, cache),
      c(fs, path, OpenMode::kRead, cache);
  const auto being_read = a.open();
  REQUIRE(b.open());
  CHECK(c.open_if_room() == nullptr);
  REQUIRE(c.open());
  CHECK(a.if_open() == *being_read);
  CHECK(b.if_open() == nullptr);
  CHECK(cache.open_files() == 2);
}

TEST_CASE("the block cache shrinks at once, and fills again when it may") {
  ManyTablets f;
  f.options.block_cache_bytes = 4U << 20;
  f.options.hot_row_bytes = 0;
  REQUIRE(f.open());
  f.write_all(0);
  f.machine.settle();
  f.read_all();
  const uint64_t whole = f.store->resources().cache_bytes;
  REQUIRE(whole > 400'000);
  f.store->set_cache_capacity(50'000);
  CHECK(f.store->resources().cache_bytes <= 50'000);
  f.read_all();
  CHECK(f.store->resources().cache_bytes <= 50'000);
  f.store->set_cache_capacity(UINT64_MAX);
  f.read_all();
  CHECK(f.store->resources().cache_bytes > whole / 2);
  CHECK(f.store->resources().cache_capacity == f.options.block_cache_bytes);
}

TEST_CASE("reads bypass the page cache only if it keeps missing after it has been offered the data") {
  constexpr uint64_t kPages = 100'000;
  PageCachePolicy policy({.batches_reads = true, .has_direct_reads = true}, [] { return kPages * 4096; });
  SeededRandom random(3);
  std::vector<bool> cached(kPages);
  // Returns the share of direct reads. The page cache keeps only the pages below `room`.
  const auto read = [&](uint64_t lookups, uint64_t room) {
    uint64_t direct = 0;
    for (uint64_t i = 0; i < lookups; ++i) {
      const uint64_t page = random.below(kPages);
      const bool probes = policy.takes_probe(), hit = probes && cached[page];
      if (probes) policy.note_probe(hit);
      if (!hit && policy.reads_directly()) ++direct;
      if (!hit && !policy.reads_directly()) policy.note_offered(2000);
      if (probes || !policy.reads_directly()) cached[page] = page < room;
    }
    return static_cast<double>(direct) / static_cast<double>(lookups);
  };
  SECTION("a cold start with memory for half of the data") { CHECK(read(10 * kPages, kPages / 2) < 0.02); }
  SECTION("too little memory, and later enough") {
    read(kPages / 2, kPages / 50);
    CHECK(read(kPages, kPages / 50) > 0.99);
    read(10 * kPages, kPages);
    CHECK(read(kPages, kPages) == 0);
  }
}

TEST_CASE("rare bursts of hits do not keep reads from bypassing the page cache, and frequent ones do") {
  const auto [burst_every, becomes_direct] = GENERATE(table<int, bool>({{20, true}, {3, false}}));
  PageCachePolicy policy({.has_direct_reads = true}, [] { return uint64_t{2} << 30; });
  for (int window = 0; window < 2000 && !policy.reads_directly(); ++window) {
    const bool hits = window % burst_every == 0;
    for (uint32_t probe = 0; probe < PageCachePolicy::kWindow; ++probe) {
      policy.note_probe(hits);
      if (!hits) policy.note_offered(2000);
    }
  }
  CHECK(policy.reads_directly() == becomes_direct);
}

TEST_CASE("probes that hit by chance interrupt direct reads only briefly") {
  constexpr uint64_t kLookups = 2'000'000;
  const bool batches_reads = GENERATE(false, true);
  PageCachePolicy policy({.batches_reads = batches_reads, .has_direct_reads = true}, [] { return uint64_t{2} << 30; });
  SeededRandom random(5);
  const auto direct_share = [&] {
    uint64_t direct = 0;
    for (uint64_t i = 0; i < kLookups; ++i) {
      if (policy.takes_probe()) policy.note_probe(random.below(10) == 0);
      if (policy.reads_directly()) {
        ++direct;
      } else {
        policy.note_offered(2000);
      }
    }
    return static_cast<double>(direct) / kLookups;
  };
  direct_share();
  CHECK(direct_share() > 0.9);
}

TEST_CASE("a page cache that hits half of the time is not bypassed when large blocks miss for a moment") {
  PageCachePolicy policy({.has_direct_reads = true}, [] { return uint64_t{2} << 30; });
  for (uint32_t probe = 0; probe < 1001 * PageCachePolicy::kWindow; ++probe) {
    const bool hits = probe % 2 == 0 && probe < 1000 * PageCachePolicy::kWindow;
    policy.note_probe(hits);
    if (!hits) policy.note_offered(64 << 10);
  }
  CHECK_FALSE(policy.reads_directly());
}

}  // namespace
}  // namespace cairn::storage
