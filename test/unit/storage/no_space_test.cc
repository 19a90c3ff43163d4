// Every write of the engine fails once for want of space. The store goes on, the power fails, and no flushed row is
// lost.
#include <catch2/catch.hpp>

#include "storage/tablet/store_space.h"
#include "tablet_fixture.h"

namespace cairn::storage::test {
namespace {

bool takes_space(FileOp op) {
  using enum FileOp;
  return op == kOpen || op == kWrite || op == kWriteDurable || op == kSync || op == kRename || op == kLink ||
         op == kSyncDir || op == kCreateDirs;
}

std::string numbered_key(uint64_t index) { return "row" + std::to_string(1000 + index); }

// Flushes, compactions in slices, and a state, for which the manifest has to be written anew. Returns the highest index
// that a flush has reported.
uint64_t write_and_flush(TabletFixture& f) {
  constexpr uint64_t kRounds = 5, kRows = 20;
  Tablet* tablet = f.tablet();
  if (tablet == nullptr) tablet = f.tablet();
  if (tablet == nullptr) return 0;
  (void)f.tablet(2);  // With a second tablet, a manifest that is written anew has another number of records.
  for (uint64_t index = 1; index <= kRounds * kRows && !f.fatal; ++index) {
    put(tablet, index, numbered_key(index), std::string(500, 'v'));
    if (index == 2 * kRows) (void)tablet->apply_state(at(++index), "a state");
    if (index % kRows > 1) continue;
    tablet->flush();
    f.machine.settle();
    (void)f.tablet(2 + index);
    if (!tablet->writable() && f.machine.loop.fire_timer()) f.machine.settle();
  }
  return tablet->flushed().index.value;
}

}  // namespace

TEST_CASE("no flushed row is lost when any one write finds no space, and the power fails later") {
  for (uint64_t failing_call = 1;; ++failing_call) {
    CAPTURE(failing_call);
    TabletFixture f;
    f.options.compression = Compression::kNone;
    REQUIRE(f.open());
    uint64_t calls = 0;
    const auto is_the_call = [&](FileOp op, const std::string&) { return takes_space(op) && ++calls == failing_call; };
    f.faulty.set_policy(failing(is_the_call, ErrorCode::kNoSpace));
    const uint64_t flushed = write_and_flush(f);
    if (calls < failing_call) {
      CHECK(failing_call > 50);
      break;
    }
    f.store.reset();
    f.faulty.set_policy({});
    f.machine.settle();
    f.fs.crash(f.machine.random);
    REQUIRE(f.open());
    Tablet* tablet = f.tablet();
    REQUIRE(tablet->flushed().index.value >= flushed);
    REQUIRE_FALSE(tablet->stats().corrupt);
    CHECK(f.everything(tablet).size() + 1 >= flushed);
  }
}

TEST_CASE("runs that are too many to be merged in the room that is left are merged in groups") {
  constexpr uint64_t kRuns = 16, kRows = 20, kRoom = 100U << 10;
  TabletFixture f;
  f.options.compression = Compression::kNone;
  f.options.compaction.ics.min_threshold = 2 * kRuns;
  f.claim = [](uint64_t bytes, DiskUse use) {
    const bool granted = use == DiskUse::kOwed || (use == DiskUse::kFreeing && bytes <= kRoom);
    return granted ? std::optional(TempBytes()) : std::nullopt;
  };
  REQUIRE(f.open());
  Tablet* tablet = f.tablet();
  for (uint64_t index = 1; index <= kRuns * kRows; ++index) {
    put(tablet, index, numbered_key(index), std::string(500, 'v'));
    if (index % kRows != 0) continue;
    tablet->flush();
    f.machine.settle();
  }
  REQUIRE(tablet->stats().runs == kRuns);
  // The debt is that of four runs and the table that is written.
  CHECK(f.store->space().compaction_and_manifest_headroom().merge_bytes <
        tablet->stats().sstable_bytes * 5 / kRuns + (64U << 10));
  std::optional<Result<void>> result;
  tablet->compact([&](Result<void> ended) { result = std::move(ended); });
  do f.machine.settle();
  while (!result && f.machine.loop.fire_timer());
  CHECK((result && result->has_value()));
  CHECK(tablet->stats().runs == 1);
  CHECK(f.everything(tablet).size() == kRuns * kRows);
}

TEST_CASE("on a full disk, oversized SSTables are split so that compactions need little headroom") {
  constexpr uint64_t kLimit = 64U << 10, kRows = 600;
  const uint64_t halves_of_limit = GENERATE(3U, 5U, 7U, 9U);
  CAPTURE(halves_of_limit);
  TabletFixture f;
  f.options.compression = Compression::kNone;
  f.options.compaction.ics.table_bytes_max = halves_of_limit * kLimit / 2;
  f.claim = [](uint64_t, DiskUse) { return std::optional(TempBytes()); };
  REQUIRE(f.open());
  for (uint64_t index = 1; index <= kRows; ++index) put(f.tablet(), index, numbered_key(index), std::string(1000, 'v'));
  bool compacted = false;
  f.tablet()->compact([&](const Result<void>& result) { compacted = result.has_value(); });
  do f.machine.settle();
  while (!compacted && f.machine.loop.fire_timer());
  f.options.compaction.ics.table_bytes_max = kLimit;
  REQUIRE(f.open());
  REQUIRE(f.tablet()->stats().runs == 1);
  StoreSpace& space = f.store->space();
  CHECK((space.compaction_and_manifest_headroom().merge_bytes > 4 * kLimit) == (halves_of_limit > 6));
  space.update_status_and_reclaim_space({.full = true});
  do f.machine.settle();
  while (space.reclaims() && f.machine.loop.fire_timer());
  CHECK(space.compaction_and_manifest_headroom().merge_bytes <= 4 * kLimit);
  CHECK(f.everything(f.tablet()).size() == kRows);
}

TEST_CASE("after a failed manifest rewrite, later edits go to the old manifest and survive a restart") {
  TabletFixture f;
  REQUIRE(f.open());
  Tablet* tablet = f.tablet();
  for (uint64_t index = 1; index <= 2; ++index) {
    put(tablet, index, numbered_key(index), "v");
    tablet->flush();
    f.machine.settle();
  }
  const auto is_new_manifest = [](FileOp op, const std::string& path) {
    return op == FileOp::kWrite && path.contains("MANIFEST-") && !path.ends_with("01");
  };
  f.faulty.set_policy(failing(is_new_manifest, ErrorCode::kNoSpace));
  REQUIRE(tablet->apply_state(at(3), "a state, which the present file does not declare"));
  tablet->flush();
  while (tablet->writable() && f.machine.step()) {
  }
  REQUIRE(f.tablet(2) != nullptr);
  CHECK(*f.fs.list("/data/shard-1") == std::vector<std::string>{"CURRENT", "MANIFEST-0000000001"});
  f.store.reset();
  f.faulty.set_policy({});
  REQUIRE(f.open());
  CHECK(f.store->tablets().size() == 2);
}

}  // namespace cairn::storage::test
