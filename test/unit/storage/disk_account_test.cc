#include "storage/io/disk_account.h"

#include <catch2/catch.hpp>

#include "base/random.h"
#include "storage/io/disk_reserve.h"
#include "test/support/memory_file_system.h"

namespace cairn::storage {
namespace {

// A volume of 10,000 bytes, on which the node owes 1,000.
struct SmallVolume {
  explicit SmallVolume(uint64_t budget = 0)
      : account({.budget = budget, .volume = 10'000, .reserve_max = UINT64_MAX, .slack = 50}) {}

  const DiskAccount& with(uint64_t used, uint64_t reserve = 0, uint64_t foreign = 0) {
    facts.used = used;
    facts.reserve = reserve;
    facts.free = 10'000 - used - reserve - foreign;
    account.recompute_free_space(facts);
    return account;
  }

  DiskAccount::Facts facts{.debts = {.start = 100, .writes = 250, .deletions = 200, .merge = 400}};
  DiskAccount account;
};

}  // namespace

TEST_CASE("a disk is full when pending writes no longer fit, and stays so until 2 % of it is free") {
  SmallVolume volume;
  CHECK(volume.with(8000, 1000).room() == 1000);
  CHECK_FALSE(volume.with(9000, 1000).full());
  CHECK(volume.with(9001).full());
  CHECK_FALSE(volume.with(9200).overdrawn());
  CHECK(volume.with(9201).overdrawn());
  CHECK(volume.with(8801).full());
  CHECK_FALSE(volume.with(8800).full());
  CHECK(volume.with(100, 0, 8950).full());
}

TEST_CASE("writes resume on a volume that other programs have nearly filled") {
  SmallVolume volume;
  CHECK_FALSE(volume.with(50, 1000, 8850).full());
  CHECK(volume.with(50, 900, 9050).full());
  CHECK(volume.with(50, 1000, 8940).full());
  CHECK_FALSE(volume.with(50, 1000, 8850).full());
}

TEST_CASE("a refused write reveals a quota, which is assumed until a larger reserve fits") {
  constexpr uint64_t kMiB = 1U << 20;
  DiskAccount account({.volume = 4000 * kMiB, .reserve_max = UINT64_MAX});
  const auto measure = [&](uint64_t used, uint64_t reserve, uint64_t free) {
    account.recompute_free_space(
        {.free = free * kMiB, .reserve = reserve * kMiB, .used = used * kMiB, .debts = {.merge = 20 * kMiB}});
  };
  measure(64, 16, 10);
  account.infer_quota_from_refused_write();
  CHECK_FALSE(account.assumes_quota());  // The file system itself says that it is full.

  measure(64, 16, 3900);
  account.infer_quota_from_refused_write();
  measure(64, 16, 3900);
  CHECK(account.full());
  CHECK(account.effective_capacity_bytes() == 80 * kMiB);
  CHECK(account.reserve_size_to_probe_quota() == 80 * kMiB);

  SECTION("deletions make room within it") {
    measure(30, 20, 3930);
    CHECK(account.room() == 30 * kMiB);
    CHECK(account.reserve_size_to_probe_quota() == 114 * kMiB);
  }
  SECTION("it has been raised") {
    account.forget_quota();
    measure(64, 16, 3900);
    CHECK_FALSE(account.full());
  }
}

TEST_CASE("a budget bounds all files, but not a compaction that frees room") {
  SmallVolume volume(5000);
  CHECK(volume.with(3000, 1000).room() == 1000);
  CHECK(volume.with(6000).full());
  CHECK(volume.account.has_space_for(400, DiskUse::kFreeing));
  CHECK(volume.account.target_reserve_file_bytes() == 100);
}

TEST_CASE("claims share the free space, and only work that frees space may use the reserve") {
  SmallVolume volume;
  CHECK(volume.with(8000, 1000).has_space_for(1000, DiskUse::kIncoming));
  CHECK_FALSE(volume.account.has_space_for(501, DiskUse::kCompaction));
  volume.facts.claimed = 600;
  CHECK_FALSE(volume.with(8000, 1000).has_space_for(401, DiskUse::kIncoming));
  volume.facts.claimed = 0;
  CHECK(volume.with(9100, 900).has_space_for(750, DiskUse::kFreeing));
  CHECK_FALSE(volume.account.has_space_for(751, DiskUse::kFreeing));
  CHECK_FALSE(volume.account.has_space_for(0, DiskUse::kCompaction));
}

TEST_CASE("the reserve file shrinks step by step, and keeps what a restart needs") {
  SmallVolume volume;
  CHECK(volume.with(0).target_reserve_file_bytes() == 1024);
  CHECK(volume.with(0, 2000).target_reserve_file_bytes() == 2000);
  CHECK(volume.with(0, 3000).target_reserve_file_bytes() == 1024);
  // Another program has taken all free space. That alone takes nothing from the reserve.
  CHECK(volume.with(0, 900, 9100).target_reserve_file_bytes() == 900);
  CHECK(volume.account.max_reserve_bytes_given_claims(300) == 550);
  CHECK(volume.account.max_reserve_bytes_given_claims(5000) == 100);
  volume.facts.drawn = 300;
  CHECK(volume.with(0, 550, 9100).target_reserve_file_bytes() == 550);
}

TEST_CASE("the invariants of the disk account hold after any update", "[disk-account-forgets-claims]") {
  SeededRandom random(1);
  const auto bytes = [&] { return random.below(uint64_t{1} << random.below(36)); };
  for (int run = 0; run < 1000; ++run) {
    DiskAccount account(
        {.budget = run % 2 == 0 ? 0 : bytes(), .volume = bytes(), .reserve_max = bytes(), .slack = bytes()});
    for (int step = 0; step < 20; ++step) {
      REQUIRE(account.check_invariants() == nullptr);
      if (random.chance(0.1)) account.infer_quota_from_refused_write();
      account.recompute_free_space({.free = random.chance(0.1) ? UINT64_MAX : bytes(),
                                    .reserve = bytes(),
                                    .used = bytes(),
                                    .debts = {bytes(), bytes(), bytes(), bytes()},
                                    .claimed = bytes(),
                                    .drawn = bytes()});
      if (random.chance(0.1)) account.forget_quota();
    }
  }
}

TEST_CASE("an existing reserve file is adopted, and keeps its size if it cannot grow") {
  MemoryFileSystem fs;
  REQUIRE(fs.create_dirs("/data"));
  fs.set_capacity(5000);
  DiskReserve reserve(fs, "/data/RESERVE"), next(fs, "/data/RESERVE");
  CHECK(reserve.resize(3000));
  CHECK_FALSE(reserve.resize(6000));
  CHECK(reserve.bytes() == 3000);
  next.adopt();
  CHECK(next.bytes() == 3000);
  next.resize(1000);
  CHECK(fs.used_bytes() == 1000);
  next.resize(0);
  CHECK(fs.exists("/data/RESERVE") == Result<bool>(false));
}

}  // namespace cairn::storage
