// How often a move of a tablet reads its files.
#include <catch2/catch.hpp>

#include "base/random.h"
#include "storage/tablet/snapshots/snapshot_check.h"
#include "tablet_fixture.h"

namespace cairn::storage::test {

TEST_CASE("a checkpoint reads its files once, and so does their receiver") {
  uint64_t read_bytes = 0;
  TabletFixture f;
  f.options.memtable_bytes = f.options.memtable_budget_bytes = 1 << 20;
  REQUIRE(f.open());
  SeededRandom random(1);
  for (uint64_t i = 1; i <= 2500; ++i) {
    std::string value;
    while (value.size() < 1000) put_u64(value, random.next());
    put(f.tablet(), i, "k" + std::to_string(i), value);
  }
  f.tablet()->compact([](const Result<void>& result) { REQUIRE(result); });
  f.machine.settle();
  f.faulty.set_policy(
      {.after_read = [&](const std::string&, uint64_t, std::span<char>, size_t& got) { read_bytes += got; }});
  const auto times_read = [&] {
    return static_cast<double>(std::exchange(read_bytes, 0)) / static_cast<double>(f.tablet()->stats().sstable_bytes);
  };

  Checkpoint made;
  f.tablet()->checkpoint([&](Result<Checkpoint> result) { made = result.value_or(Checkpoint()); });
  f.machine.settle();
  REQUIRE(!made.files.empty());
  CHECK(times_read() < 1.05);

  SnapshotCheck check(f.faulty, made.dir, made.manifest);  // It compares the hashes with those of the whole files.
  Result<bool> more = true;
  while (more && *more) more = check.step();
  REQUIRE(more);
  int installed = 0;
  const auto count = [&](const Result<void>& result) { installed += result.has_value(); };
  f.store->install_checked({2}, made.dir, made.manifest, made.position, made.rows, count);
  f.machine.settle();
  CHECK(times_read() < 1.05);

  f.store->install({3}, made.dir, made.manifest, made.position, count);
  f.machine.settle();
  CHECK(times_read() >= 1);
  REQUIRE(installed == 2);
  CHECK(f.everything(f.tablet(2)) == f.everything(f.tablet(1)));
}

}  // namespace cairn::storage::test
