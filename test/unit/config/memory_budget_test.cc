#include "config/memory_budget.h"

#include <catch2/catch.hpp>

namespace cairn::config {
namespace {

constexpr uint64_t kOneMiB = 1U << 20, kOneGiB = 1U << 30;

Result<NodeConfig> load_with(std::vector<std::pair<std::string, std::string>> flags) {
  flags.emplace_back("data_dir", "/nowhere");
  return load({.file = {}, .flags = std::move(flags), .environment = {}, .memory = {.bytes = 32 * kOneGiB}});
}

TEST_CASE("the memory budget follows the machine, or the limit of a control group") {
  const MachineMemory free{.bytes = 100 * kOneGiB}, limited{.bytes = 100 * kOneGiB, .limit_bytes = 4 * kOneGiB};
  CHECK(*memory_budget_bytes("auto", free) == 25 * kOneGiB);
  CHECK(*memory_budget_bytes("auto", limited) == 3 * kOneGiB);
  CHECK(*memory_budget_bytes("auto", {.bytes = 128 * kOneMiB}) == kMemoryBudgetMin);
  CHECK(*memory_budget_bytes("8%", free) == 8 * kOneGiB);
  CHECK(*memory_budget_bytes("8%", limited) == 3 * kOneGiB);
  CHECK(*memory_budget_bytes("5GiB", limited) == 5 * kOneGiB);
  CHECK_THAT(memory_budget_warning(5 * kOneGiB, limited), Catch::Contains("5.0 GiB") && Catch::Contains("3GiB"));
  CHECK((memory_budget_warning(3 * kOneGiB, limited).empty() && memory_budget_warning(5 * kOneGiB, free).empty()));
}

TEST_CASE("a wrong memory budget is refused with what is allowed") {
  const std::string text = GENERATE("", "%", "0%", "101%", "1.5%", "-5%", "8 %%", "256", "63MiB", "65TiB", "lots");
  const auto config = load_with({{"memory.budget", text}});
  REQUIRE(!config);
  CHECK_THAT(config.error().message, Catch::Contains("memory.budget") && Catch::Contains("1% to 100%"));
}

TEST_CASE("cache and memtable sizes follow the memory budget unless they are set explicitly") {
  const NodeSettings usual = load_with({})->node;
  CHECK(usual.memory_budget_bytes == 8 * kOneGiB);
  CHECK(usual.store.memtable_budget_bytes == 256 * kOneMiB);
  CHECK(usual.cache_follows_budget);
  CHECK(usual.store.large_blocks_from_bytes == 128 * kOneGiB);
  CHECK(usual.store.index_bytes_max == 4 * kOneGiB);

  const NodeSettings small = load_with({{"memory.budget", "256MiB"}})->node;
  CHECK(small.memory_budget_bytes == 256 * kOneMiB);
  CHECK(small.store.memtable_budget_bytes == 32 * kOneMiB);
  CHECK(small.log_budget_bytes == 128 * kOneMiB);

  const NodeSettings stated = load_with({{"memory.budget", "256MiB"},
                                         {"storage.block_cache_bytes", "1GiB"},
                                         {"storage.memtable_budget_bytes", "256MiB"}})
                                  ->node;
  CHECK(stated.store.block_cache_bytes == kOneGiB);
  CHECK(!stated.cache_follows_budget);
  CHECK(stated.store.memtable_budget_bytes == 256 * kOneMiB);
  CHECK(stated.memory_budget_bytes == (1024 + 512 + 4 + 64) * kOneMiB);
}

}  // namespace
}  // namespace cairn::config
