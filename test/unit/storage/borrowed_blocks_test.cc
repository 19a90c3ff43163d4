// A background reader does not read the blocks again that the cache already has.
#include <catch2/catch.hpp>

#include "storage/tablet/reads/pinned_rows.h"
#include "tablet_fixture.h"

namespace cairn::storage::test {
namespace {

TEST_CASE_METHOD(TabletFixture, "pinned rows come from the cached blocks of their prefix, also after an eviction") {
  constexpr int kRows = 40;
  const auto key_of = [](char prefix, int number) { return prefix + std::to_string(100 + number); };
  const std::string value(200, 'v');
  options.block_cache_bytes = 1U << 20U;
  options.hot_row_bytes = 0;
  REQUIRE(open());
  WriteBatch batch;
  for (int number = 0; number < kRows; ++number) {
    for (const char prefix : {'a', 'b', 'c'}) batch.put(key_of(prefix, number), value);
  }
  REQUIRE(tablet()->apply(at(1), batch.bytes()));
  tablet()->flush();
  machine.settle();
  for (int number = 0; number < kRows; ++number) {
    for (const char prefix : {'a', 'b', 'c'}) REQUIRE(read(tablet(), key_of(prefix, number)) == value);
  }

  const auto pinned = tablet()->pin(std::array{std::string("b")});
  store->set_cache_capacity(0);
  const uint64_t reads_before = faulty.calls(FileOp::kRead);
  for (int number = 0; number < kRows; ++number) CHECK(pinned->get(key_of('b', number)) == value);
  CHECK(faulty.calls(FileOp::kRead) == reads_before);
  CHECK(pinned->get(key_of('c', kRows - 1)) == value);
  CHECK(faulty.calls(FileOp::kRead) > reads_before);
}

TEST_CASE_METHOD(TabletFixture, "many rows are pinned without a flush, and blocks that were read enter the cache") {
  constexpr int kRows = 3000;
  const std::array prefixes{std::string("k")};
  const auto write_all = [&](uint64_t index, const std::string& value) {
    WriteBatch batch;
    for (int number = 0; number < kRows; ++number) batch.put("k" + std::to_string(number), value);
    REQUIRE(tablet()->apply(at(index), batch.bytes()));
  };
  const auto count_of = [](PinnedRows& pinned, std::string_view wanted) {
    int count = 0;
    for (int number = 0; number < kRows; ++number) count += pinned.get("k" + std::to_string(number)) == wanted ? 1 : 0;
    return count;
  };
  options.block_cache_bytes = options.memtable_bytes = options.memtable_budget_bytes = 8U << 20U;
  REQUIRE(open());
  write_all(1, "old");
  const auto before = tablet()->pin(prefixes);
  write_all(2, "new");
  machine.settle();
  CHECK(store->table_bytes() == 0);
  tablet()->flush();
  machine.settle();
  CHECK(count_of(*before, "old") == kRows);

  store->set_cache_capacity(0);
  store->set_cache_capacity(options.block_cache_bytes);
  const auto reads_of_pass = [&] {
    const uint64_t reads_before = faulty.calls(FileOp::kRead);
    const auto pinned = tablet()->pin(prefixes);
    CHECK(count_of(*pinned, "new") == kRows);
    tablet()->report(*pinned);
    for (int step = 0; step < 100; ++step) machine.loop.fire_timer();  // The cache takes a few blocks at a time.
    return faulty.calls(FileOp::kRead) - reads_before;
  };
  CHECK(reads_of_pass() > 0);
  CHECK(reads_of_pass() == 0);
}

}  // namespace
}  // namespace cairn::storage::test
