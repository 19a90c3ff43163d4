#include "server/cluster/wire/health_report.h"

#include <catch2/catch.hpp>

using namespace cairn;
using namespace cairn::server;

namespace {

std::vector<RangeId> every(uint64_t step, uint64_t first, size_t count) {
  std::vector<RangeId> ranges;
  for (size_t i = 0; i < count; ++i) ranges.push_back({first + i * step});
  return ranges;
}

HealthReport sample() {
  HealthReport report;
  report.has_room = false;
  report.log_full = true;
  report.wall_ms = 1'700'000'000'123;
  report.led.push_back(
      {{{{1}, ReplicaCondition::kWhole}, {{2}, ReplicaCondition::kUnreachable}, {{300}, ReplicaCondition::kLagging}},
       every(3, 0, 5)});
  report.led.push_back({{{{1}, ReplicaCondition::kWhole}}, {{7}, {8}, {9}, {100'000}}});
  report.lags.push_back({{300}, 12'345, 61'000});
  report.unhealthy.push_back({ReplicaCondition::kDamaged, {{2}}});
  report.facts = NodeFacts{"1.2.3", 60, 1500, 1 << 30, 2 << 20, 3, 4};
  report.facts->transactions = {1, 2, 3, 4,      5,           6,
                                7, 8, 9, 10'000, {0, 300, 1}, {{"default", "a\xff", 9}, {"carts", "", 2}}};
  return report;
}

}  // namespace

TEST_CASE("a health report is read as it was written, and with bytes of a later version behind it") {
  const HealthReport report = sample();
  const std::string bytes = report.encode();
  CHECK(HealthReport::decode(bytes) == report);
  HealthReport newest = report;
  newest.facts = NodeFacts{"1.2.3", 60, 1500, 1 << 30, 2 << 20, 3, 4};
  newest.facts->transactions = TransactionFacts();
  newest.facts->users = {7, true};
  CHECK(HealthReport::decode(newest.encode()) == newest);
  const std::string without_load = newest.encode();
  newest.facts->load = LoadFacts{1, 2000, 3, 4, 5, 6, {0, 7}, {}};
  CHECK(newest.encode().starts_with(without_load));
  const std::string without_disk = newest.encode();
  CHECK(HealthReport::decode(without_disk) == newest);
  newest.facts->disk = DiskFacts{1000, 1 << 30, DiskFacts::Part::kLog, 5000};
  CHECK(newest.encode().starts_with(without_disk));
  const std::string without_indexes = newest.encode();
  CHECK(HealthReport::decode(without_indexes) == newest);
  newest.facts->compactions_lag = true;
  CHECK(HealthReport::decode(newest.encode()) == newest);
  newest.facts->table_indexes = TableIndexFacts{3000, 1000, 2000};
  CHECK(newest.encode().starts_with(without_indexes));
  CHECK(HealthReport::decode(newest.encode() + "more") == newest);
  newest.facts->users = {};
  CHECK(HealthReport::decode(newest.encode()) == newest);
  HealthReport earlier = report;  // of a node that says nothing of itself
  earlier.facts.reset();
  const size_t known = earlier.encode().size();
  CHECK(HealthReport::decode(earlier.encode()) == earlier);
  earlier.facts = NodeFacts{"1.2.3", 60, 1500, 1 << 30, 2 << 20, 3, 4};  // nor of transactions
  const size_t with_level = earlier.encode().size();
  CHECK(HealthReport::decode(bytes.substr(0, with_level)) == earlier);
  for (size_t i = 0; i < bytes.size(); ++i) {
    if (i != known && i != with_level) CHECK_FALSE(HealthReport::decode(std::string_view(bytes).substr(0, i)));
  }
  CHECK(HealthReport::decode(HealthReport{}.encode()) == HealthReport{});
}

TEST_CASE("a health report keeps the worst figures of each feed, and round-trips with and without node facts") {
  HealthReport report = sample();
  HealthReport::Feed{"default", 7000, 100, true, false, "WRONGTYPE"}.join(report.feeds);
  HealthReport::Feed{"carts", 1, 2}.join(report.feeds);
  HealthReport::Feed{"default", 20, 900, false, true}.join(report.feeds);
  CHECK(report.feeds ==
        std::vector<HealthReport::Feed>{{"default", 7000, 900, true, true, "WRONGTYPE"}, {"carts", 1, 2}});
  CHECK(HealthReport::decode(report.encode()) == report);
  report.facts.reset();
  CHECK(HealthReport::decode(report.encode()) == report);
}

TEST_CASE("a report on thousands of ranges takes a few bytes") {
  HealthReport report;
  report.led.push_back(
      {{{{1}, ReplicaCondition::kWhole}, {{2}, ReplicaCondition::kWhole}, {{3}, ReplicaCondition::kWhole}},
       every(3, 1, 5461)});
  const std::string bytes = report.encode();
  CHECK(bytes.size() < 40);
  CHECK(HealthReport::decode(bytes) == report);
}

TEST_CASE("a report cannot name more ranges than there may be, nor one twice") {
  const auto with_ranges = [](std::string_view runs) {
    // no room for anything else: kind, flags, clock, one group of no copies
    std::string bytes{'\x17', '\0', '\0', '\x01', '\0'};
    bytes += runs;
    bytes += std::string(2, '\0');  // no lags, no unhealthy replicas
    return HealthReport::decode(bytes);
  };
  using namespace std::string_view_literals;
  CHECK(with_ranges("\x01\x01\x05"sv));
  CHECK_FALSE(with_ranges("\x01\x00\x05"sv));                                      // the same one five times
  CHECK_FALSE(with_ranges("\x01\x01\xFF\xFF\xFF\xFF\x0F"sv));                      // four billion
  CHECK_FALSE(with_ranges("\x01\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFF\x01\x02"sv));  // beyond the last number
}
