// What reading and deleting a group of rows costs: the blocks that are read, and the deleted prefixes that stay.
#include <catch2/catch.hpp>

#include "storage/compaction/output_job.h"
#include "storage/tablet/maintenance/table_samples.h"
#include "storage/tablet/tablet_impl.h"
#include "storage/version/large_block_source.h"
#include "storage/version/version.h"
#include "tablet_fixture.h"

namespace cairn::storage {
namespace {

// "1007/12" belongs to the group "1007/". "1007m" follows that group and has none, like a meta row.
struct GroupedTablet : test::TabletFixture {
  static std::string_view group_of(std::string_view key) { return key.substr(0, key.find('/') + 1); }
  static std::string group(int number) { return std::to_string(1000 + number) + "/"; }
  static std::string meta_behind(std::string_view key) {
    return group_of(key).empty() ? "" : std::string(key.substr(0, 4)) + "m";
  }

  GroupedTablet() {
    options.families.group = &group_of;
    options.memtable_bytes = options.memtable_budget_bytes = 64 << 20;
    options.compression = Compression::kNone;
    options.strategy = StrategyKind::kStcs;
    options.compaction.stcs = {.min_threshold = 32};
    options.compaction.tombstones = {};
    FaultPolicy counting;
    counting.after_read = [this](const std::string& path, uint64_t, std::span<char>, size_t& got) {
      if (!path.ends_with(".sst")) return;
      ++reads;
      read_bytes += got;
    };
    faulty.set_policy(counting);
  }
  void restart() {
    REQUIRE(open());
    reads = read_bytes = 0;
  }
  void add_group(int number, int rows, size_t value_bytes = 50) {
    for (int row = 0; row < rows; ++row)
      batch.put(group(number) + std::to_string(10'000 + row), std::string(value_bytes, 'v'));
  }
  void flush() {
    REQUIRE(tablet()->apply(test::at(++index), std::exchange(batch, {}).bytes()));
    tablet()->flush();
    machine.settle();
  }
  uint64_t tombstones() {
    uint64_t count = 0;
    for (const SstableInfo& table : tablet()->tables()) count += table.tombstones;
    return count;
  }
  std::vector<std::string> scan_values(const RowPage& page) {
    std::vector<std::string> values;
    REQUIRE(tablet()->scan(page, [&](std::string_view, std::string_view value) {
      values.emplace_back(value);
      return true;
    }));
    return values;
  }
  size_t fetch_rows(const RowPage& page) {
    const auto result = fetch(tablet(), {{}, {page}, nullptr});
    REQUIRE(result);
    return result->prefixes.at(0).size();
  }

  WriteBatch batch;
  uint64_t index = 0, reads = 0, read_bytes = 0;
};

TEST_CASE_METHOD(GroupedTablet, "a flush keeps only the deleted prefixes that hide an older row") {
  if (GENERATE(false, true)) options.families.group = nullptr;  // The old table is one of an earlier release.
  restart();
  for (int number = 0; number < 200; number += 2) add_group(number, 3);
  flush();
  options.families.group = &group_of;
  restart();
  for (int number = 1; number < 200; number += 2) {
    add_group(number, 1, 10'000);
    batch.remove_prefix(group(number));
  }
  batch.remove_prefix(group(10));
  batch.remove_prefix(group(20) + "10001");
  batch.remove_prefix(group(30) + "777");
  flush();
  CHECK(tombstones() == 2);
  restart();
  CHECK(everything(tablet()).size() == 296);
}

TEST_CASE_METHOD(GroupedTablet,
                 "a compaction that leaves out the oldest run still drops prefix tombstones that hide nothing") {
  options.families.group = nullptr;
  options.compaction.stcs = {.min_threshold = 2, .min_run_bytes = 64 << 10};
  restart();
  for (int number = 0; number < 1000; ++number) add_group(number, 2, 600);
  flush();
  const uint64_t oldest = tablet()->tables().back().id, index_bytes = store->resources().index_bytes;
  for (int number = 0; number < 1000; ++number) batch.remove_prefix(group(number) + "0");
  reads = 0;
  flush();
  CHECK(reads < 300);
  CHECK(tombstones() > 700);
  CHECK(store->resources().index_bytes > index_bytes + 700 * PrefixTombstones::kEntryBytes);
  batch.remove_prefix(group(5));
  flush();
  CHECK(tablet()->tables().back().id == oldest);
  CHECK(tombstones() == 1);
  CHECK(everything(tablet()).size() == 1998);
}

TEST_CASE_METHOD(GroupedTablet, "a deleted prefix stays if the block below it cannot be read") {
  restart();
  for (int number = 0; number < 3; ++number) add_group(number, 1);
  flush();
  const std::string old_table = sstable_path("/data/sst", tablet()->tables().at(0).id);
  faulty.set_policy(
      test::failing([&](FileOp op, const std::string& path) { return op == FileOp::kRead && path == old_table; }));
  batch.remove_prefix(group(1));
  flush();
  faulty.set_policy({});
  CHECK(tombstones() == 1);
  CHECK(everything(tablet()).size() == 2);
}

TEST_CASE_METHOD(GroupedTablet, "a compaction keeps the newest version of each large row, in the codec of its output") {
  options.compression = GENERATE(Compression::kLz4, Compression::kZstd);
  options.compaction.stcs = {.min_threshold = 2, .min_run_bytes = 64 << 10};
  restart();
  std::vector<std::string> expected(30);
  for (const int step : {1, 3}) {
    for (int number = 0; number < 30; number += step) {
      expected.at(number) = std::to_string(number) + std::string(20'000, static_cast<char>('a' + step));
      batch.put(group(number) + "row", expected.at(number));
    }
    flush();
  }
  restart();
  REQUIRE(tablet()->tables().size() == 1);
  CHECK(scan_values({.prefix = "1", .start_after = {}}) == expected);
  const uint64_t id = tablet()->tables().front().id;
  const auto table = Sstable::open(fs, sstable_path("/data/sst", id), id).value();
  LargeBlockSource source;
  const Row row = source.load(*table, 0, BlockUse::kScan).value()->row(0);
  CHECK(source.find_stored_copy(row).value_or(StoredCopy()).compression == options.compression);
  CHECK_FALSE(source.find_stored_copy({.key = row.key, .value = expected.front()}));
}

TEST_CASE_METHOD(GroupedTablet, "a table reuses the stored bytes of a large row only if its block is unchanged") {
  const std::string value(20'000, 'v');
  const Row row{.key = "1000/row", .value = value, .sequence = 7};
  const auto write = [&](uint64_t number, const Row& written, const std::optional<StoredCopy>& copy) {
    const std::string path = sstable_path("/data/sst", number);
    const auto writer = SstableWriter::create(fs, path, number, {.group = &group_of}).value();
    REQUIRE(writer->add(written, {7, 8}, copy));
    REQUIRE(writer->finish(1, 0));
    return Sstable::open(fs, path, number).value();
  };
  restart();
  // No compressor would produce this payload, so its size shows whether it was used.
  const StoredCopy copy{write(901, row, {})->read_block(0).value(), Compression::kLz4, std::string(999, 'x')};
  CHECK(write(902, row, copy)->stored_bytes(0) == 999 + kTrailerBytes);
  Row renumbered = row;
  renumbered.sequence = 8;
  CHECK(write(903, renumbered, copy)->read_block(0).value()->value(0) == value);
}

TEST_CASE("the bounds of a set of prefix tombstones equal those of a brute-force search") {
  SeededRandom random(1);
  const auto word = [&](uint64_t least) {
    std::string text(random.between(least, 3), 'a');
    for (char& letter : text) letter = static_cast<char>('a' + random.below(3));
    return text;
  };
  for (int round = 0; round < 5000; ++round) {
    PrefixTombstones deleted;
    for (uint64_t n = random.below(6); n > 0; --n) deleted.add(word(1), random.between(1, 9), 0);
    SstableInfo bounds;
    bounds.begin = word(0);
    bounds.end = word(0);
    std::string first, behind;
    for (const PrefixTombstone& one : deleted.list()) {
      if (!concerns(bounds, one.prefix)) continue;
      if (first.empty()) first = one.prefix;
      behind = std::max(behind, behind_prefix(one.prefix));
    }
    const auto found = deleted.extremes(bounds.begin, bounds.end);
    REQUIRE((found ? std::string(found->first) : "") == first);
    REQUIRE((found ? behind_prefix(found->second) : "") == behind);
  }
}

TEST_CASE_METHOD(
    GroupedTablet,
    "a collection's rows cost one disk read, however many blocks they span and however many runs lack them") {
  restart();
  for (int run = 0; run < 7; ++run) {
    for (int number = run; number < 70; number += 7) add_group(number, 100);
    flush();
  }
  restart();
  REQUIRE(tablet()->stats().runs == 7);
  const bool cold = GENERATE(false, true), reverse = GENERATE(false, true);
  fs.set_cold(cold);
  const RowPage page{.prefix = group(35), .start_after = {}, .reverse = reverse};
  CHECK((cold ? fetch_rows(page) : scan_values(page).size()) == 100);
  CHECK(reads == 1);
  CHECK(read_bytes < 10'000);
}

TEST_CASE_METHOD(GroupedTablet, "an SSTable whose filter has no row groups is read for every group") {
  options.families.group = nullptr;
  restart();
  add_group(1, 10);
  flush();
  options.families.group = &group_of;
  restart();
  CHECK(scan_values({.prefix = group(1), .start_after = {}}).size() == 10);
}

TEST_CASE_METHOD(GroupedTablet,
                 "a fetch of one row reads little of a large collection, and a fetch of all rows reads nothing twice") {
  restart();
  add_group(1, 10'000);
  flush();
  restart();
  fs.set_cold(true);
  CHECK(fetch_rows({.prefix = group(1), .start_after = {}, .rows_max = 1}) == 1);
  CHECK(read_bytes < 1500);
  CHECK(fetch_rows({.prefix = group(1), .start_after = {}}) == 10'000);
  CHECK(read_bytes < tablet()->stats().sstable_bytes);
}

TEST_CASE_METHOD(GroupedTablet, "a damaged block in the middle of a group fails its fetch") {
  restart();
  add_group(1, 100);
  flush();
  restart();
  FaultPolicy damage;
  damage.after_read = [](const std::string&, uint64_t offset, std::span<char> data, size_t& got) {
    if (offset <= 3000 && offset + got > 3000) data[3000 - offset] ^= 1;
  };
  faulty.set_policy(damage);
  const RowPage page{.prefix = group(1), .start_after = {}};
  CHECK(!tablet()->scan(page, [](std::string_view, std::string_view) { return true; }));
  const auto result = fetch(tablet(), {{}, {page}, nullptr});
  REQUIRE(!result);
  CHECK(result.error().code == ErrorCode::kCorruption);
}

TEST_CASE_METHOD(GroupedTablet, "lookups, walks and counts of meta rows read no large row") {
  constexpr size_t kLarge = 30'000;
  restart();
  for (int run = 1; run <= 3; ++run) {
    for (int number = 0; number < 20; number += run) {
      batch.remove_prefix(group(number));
      add_group(number, 2, kLarge);
      batch.put(meta_behind(group(number)), "meta");
    }
    flush();
  }
  options.classify = [](std::string_view key, std::string_view) { return RowClass{.counted = key.ends_with('m')}; };
  restart();
  const RowPage page{.prefix = {}, .start_after = {}, .skip = &meta_behind};
  CHECK(read(tablet(), "1007m") == "meta");
  CHECK(scan_values(page) == std::vector<std::string>(20, "meta"));
  CHECK(fetch_rows(page) == 20);
  int64_t counted = 0;
  tablet()->count([&](Result<RowSum> sum) { counted = sum.value().rows; });
  machine.settle();
  CHECK(counted == 20);
  CHECK(read_bytes < kLarge);
  CHECK(scan_values({.prefix = group(6), .start_after = {}}) == std::vector(2, std::string(kLarge, 'v')));
}

TEST_CASE_METHOD(GroupedTablet, "sampling estimates obsolete large rows without reading them") {
  restart();
  for (int number = 0; number < 20; ++number) add_group(number, 1, 30'000);
  flush();
  for (int number = 0; number < 10; ++number) batch.remove_prefix(group(number));
  flush();
  restart();
  SampleJob job(dynamic_cast<TabletImpl&>(*tablet()).version());
  while (job.sample_next_table().more) {
  }
  CHECK(reads == 0);
  CHECK(job.samples.at(0).estimate_obsolete_bytes(RowFate::kPrefixDeleted) == Approx(300'000).epsilon(0.1));
}

TEST_CASE_METHOD(GroupedTablet, "a scan of only the starts of values does not evict blocks from a full cache") {
  options.compression = GENERATE(Compression::kNone, Compression::kLz4);
  options.block_cache_bytes = 16 << 10;
  restart();
  std::vector<std::string> values, starts;
  for (int number = 1000; number < 1500; ++number) {
    values.push_back(std::to_string(number) + std::string(4000, 'v'));
    starts.push_back(values.back().substr(0, 64));
    batch.put(std::to_string(number), values.back());
  }
  flush();
  CHECK(scan_values({}) == values);
  CHECK(scan_values({.prefix = {}, .start_after = {}, .reverse = true, .value_bytes_max = 64}) ==
        std::vector(starts.rbegin(), starts.rend()));
  reads = 0;
  CHECK(read(tablet(), "1499") == values.back());
  CHECK(reads == 0);
  CHECK(scan_values({}) == values);
}

}  // namespace
}  // namespace cairn::storage
