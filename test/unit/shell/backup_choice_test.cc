#include "server/cli/backup/backup_choice.h"

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

namespace cairn::server {
namespace {

nlohmann::json listed_backup(const char* id, uint64_t second, const nlohmann::json& before = nullptr) {
  return {{"id", id},
          {"at_ms", second * 1000},
          {"before", before},
          {"keys", 1},
          {"skipped_by_latest", before == "a restore of x"},
          {"keyspaces", {"default", "carts"}}};
}

TEST_CASE("the hint for `--at` with a whole minute names the backup before that minute's first flush") {
  const nlohmann::json backups{listed_backup("next", 120),
                               listed_backup("safety", 110, "a restore of x"),
                               listed_backup("after", 100),
                               listed_backup("again", 95, "FLUSHALL"),
                               listed_backup("wanted", 90, "FLUSHDB"),
                               listed_backup("early", 70),
                               listed_backup("chosen", 30)};
  CHECK(choose_backup(backups, "latest", 60'000).value().at("id") == "chosen");
  CHECK_THAT(describe_later_backup_in_minute(backups, 60'000),
             Catch::Contains("Backup wanted") && Catch::Contains("before FLUSHDB") && Catch::Contains("3 more"));
  CHECK(describe_later_backup_in_minute(backups, 60'999).empty());
  CHECK(describe_later_backup_in_minute(backups, 120'000).empty());
}

TEST_CASE("a restore warns only of gaps in the keyspaces that it restores") {
  nlohmann::json backups{listed_backup("newest", 3), listed_backup("flawed", 2), listed_backup("whole", 1)};
  for (const size_t at : {0U, 1U}) {
    backups[at]["incomplete"] = "carts lacks keys";
    backups[at]["gaps"].push_back({{"keyspace", "carts"}, {"text", "carts lacks keys"}});
  }
  CHECK(describe_incomplete_choice(backups, backups[0], "default").empty());
  for (const char* keyspace : {"", "carts"}) {
    CHECK_THAT(describe_incomplete_choice(backups, backups[0], keyspace),
               Catch::Contains("carts lacks keys") && Catch::Contains("is whole"));
  }
}

}  // namespace
}  // namespace cairn::server
