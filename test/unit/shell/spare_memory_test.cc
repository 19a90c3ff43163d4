#include "server/runtime/spare_memory_purger.h"

#include <sys/mman.h>
#include <unistd.h>
#include <catch2/catch.hpp>
#include <vector>

#include "server/observe/process_facts.h"

using namespace cairn;
using namespace cairn::server;

TEST_CASE("memory is given back once it was free for a whole period") {
  constexpr uint64_t kMuch = SpareMemoryPurger::kKept + 1;
  SpareMemoryPurger spare;
  Instant now = kSecond;
  const auto after = [&](Duration time, uint64_t free_bytes) {
    now += time;
    return spare.spared(free_bytes, now);
  };
  CHECK_FALSE(after(0, kMuch));
  CHECK_FALSE(after(SpareMemoryPurger::kPeriod / 2, kMuch));
  CHECK(after(SpareMemoryPurger::kPeriod / 2, kMuch));
  // It was needed in between.
  CHECK_FALSE(after(SpareMemoryPurger::kPeriod / 2, 0));
  CHECK_FALSE(after(SpareMemoryPurger::kPeriod / 2, kMuch));
  CHECK(after(SpareMemoryPurger::kPeriod, kMuch));
  CHECK_FALSE(after(SpareMemoryPurger::kPeriod, SpareMemoryPurger::kKept));
}

TEST_CASE("huge pages are enabled above a memory threshold, and disabled again below it") {
  HugePages pages;
  CHECK_FALSE(pages.wanted());
  CHECK_FALSE(pages.look(HugePages::kFrom - 1));
  CHECK(pages.look(HugePages::kFrom));
  CHECK(pages.wanted());
  CHECK_FALSE(pages.look(HugePages::kBelow));
  CHECK(pages.look(HugePages::kBelow - 1));
  CHECK_FALSE(pages.wanted());

  constexpr uint64_t kLeft = HugePages::kFrom + 5;  // after FLUSHALL
  CHECK(pages.look(kLeft));
  CHECK(pages.give_back(kLeft));
  CHECK_FALSE(pages.wanted());
  CHECK_FALSE(pages.look(kLeft + HugePages::kFrom - 1));
  CHECK(pages.look(kLeft + HugePages::kFrom));
  CHECK_FALSE(pages.give_back(HugePages::kSmall));  // a large node keeps them
  CHECK(pages.wanted());
}

TEST_CASE("pages that the kernel filled again after a purge are given back") {
  if (allocator_facts().allocated == 0) return;  // a build with another allocator
  constexpr size_t kBlockBytes = 256u << 10, kBlocks = 512, kFreedBytes = kBlockBytes * kBlocks / 2;
  const auto page_bytes = static_cast<uintptr_t>(sysconf(_SC_PAGESIZE));
  allow_huge_pages(false);
  std::vector<std::vector<char>> blocks(kBlocks, std::vector<char>(kBlockBytes, 'x'));
  std::vector<char*> holes;
  for (size_t i = 0; i < kBlocks; i += 2) {
    holes.push_back(blocks[i].data() - reinterpret_cast<uintptr_t>(blocks[i].data()) % page_bytes);
    blocks[i] = std::vector<char>();
  }
  release_unused_memory_to_os();
  const uint64_t purged = resident_bytes();
  for (char* hole : holes) REQUIRE(madvise(hole, kBlockBytes, MADV_POPULATE_WRITE) == 0);  // as khugepaged does
  REQUIRE(resident_bytes() > purged + kFreedBytes / 2);

  release_refilled_pages_to_os();
  CHECK(resident_bytes() < purged + kFreedBytes / 4);
  for (size_t i = 1; i < kBlocks; i += 2) REQUIRE(std::ranges::count(blocks[i], 'x') == kBlockBytes);
  allow_huge_pages(true);
}
