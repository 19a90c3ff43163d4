#include "config/disk_budget.h"

#include <catch2/catch.hpp>

namespace cairn::config {
namespace {

constexpr uint64_t kMebibyte = 1U << 20;

Result<NodeConfig> load_on(uint64_t volume, std::vector<std::pair<std::string, std::string>> flags = {}) {
  flags.emplace_back("data_dir", "/nowhere");
  return load(
      {.file = {}, .flags = std::move(flags), .environment = {}, .volume_bytes = [volume](const std::string& /*dir*/) {
         return volume;
       }});
}

TEST_CASE("the log, the memtables and the tables follow a small volume or budget, unless their sizes are stated") {
  for (const auto& config : {load_on(128 * kMebibyte), load_on(1024 * kMebibyte, {{"disk.budget", "128MiB"}})}) {
    REQUIRE(config);
    CHECK(config->node.log_budget_bytes == 8 * kMebibyte);
    CHECK(config->node.store.memtable_budget_bytes == 2 * kMebibyte);
    CHECK(config->node.store.compaction.ics.table_bytes_max == kMebibyte);
    CHECK(config->node.log_segment_bytes_max == kMebibyte);
  }
  CHECK(load_on(128 * kMebibyte, {{"storage.log_budget_bytes", "32MiB"}})->node.log_budget_bytes == 32 * kMebibyte);
  CHECK(load_on(1000 * kMebibyte, {{"disk.budget", "80%"}})->node.disk_budget_bytes == 800 * kMebibyte);
  CHECK(load_on(0)->node.log_budget_bytes == NodeSettings().log_budget_bytes);
}

TEST_CASE("a wrong disk budget is refused with what is allowed") {
  const std::string text = GENERATE("", "%", "0%", "101%", "1.5%", "256", "63MiB", "lots");
  const auto config = load_on(kMebibyte, {{"disk.budget", text}});
  REQUIRE(!config);
  CHECK_THAT(config.error().message, Catch::Contains("disk.budget") && Catch::Contains("1% to 100%"));
}

}  // namespace
}  // namespace cairn::config
