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

}  // namespace
}  // namespace cairn::storage::test
