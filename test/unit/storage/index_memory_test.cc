// The memory that the indexes and filters of SSTables take beside the files.
#include <fmt/format.h>

#include <catch2/catch.hpp>

#include "base/random.h"
#include "storage/sstable/sstable.h"
#include "tablet_fixture.h"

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
      if (i % 500 == 0) run();
    }
    to->flush();
    run();
  }
  void compact(Tablet* which) {
    bool done = false;
    which->compact([&](const Result<void>& result) { done = result.has_value(); });
    while (!done && (machine.step() || machine.loop.fire_timer())) {
    }
    REQUIRE(done);
    run();
  }
  void run() {
    while (machine.step()) {
    }
  }
  uint64_t index_bytes() const { return store->resources().index_bytes; }
  double index_percent() const {
    return 100.0 * static_cast<double>(index_bytes()) / static_cast<double>(store->table_bytes());
  }
  SeededRandom random{1};
  uint64_t index = 0;
};

}  // namespace

TEST_CASE("blocks that are closed by their stored size follow how well the rows compress") {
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
  f.run();
  CHECK(index_of_new_tablet(4, 500) > small * 9 / 10);
}

}  // namespace cairn::storage::test
