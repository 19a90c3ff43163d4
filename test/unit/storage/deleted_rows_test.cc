// Reads behind many deletions: what they find, and how many steps they take.
#include <catch2/catch.hpp>

#include "base/steps.h"
#include "storage/tablet/reads/pinned_rows.h"
#include "storage/version/empty_stretches.h"
#include "tablet_fixture.h"

namespace cairn::storage::test {
namespace {

struct ThinnedTablet : TabletFixture {
  using Rows = std::vector<std::pair<std::string, std::string>>;
  static std::string key(uint64_t number) { return "k" + std::to_string(1'000'000 + number); }

  explicit ThinnedTablet(uint64_t steps_max, uint64_t seed = 1) : TabletFixture(seed) {
    options.memtable_bytes = options.memtable_budget_bytes = 64U << 20;
    options.scan_steps_max = steps_max;
    options.compaction = {};
    options.compaction.ics.space_goal = 0;
    options.compaction.tombstones.threshold = 2;  // no compaction takes them away
    REQUIRE(open());
  }
  void write(uint64_t first, uint64_t end, bool deletes, uint64_t spared_each = 0) {
    WriteBatch batch;
    for (uint64_t number = first; number < end; ++number) {
      if (spared_each != 0 && number % spared_each == 0) continue;
      if (deletes) {
        batch.remove(key(number));
        model.erase(key(number));
      } else {
        batch.put(key(number), model[key(number)] = std::to_string(index));
      }
    }
    REQUIRE(tablet()->apply(at(++index), batch.bytes()));
  }
  void remove_prefix(const std::string& prefix) {
    WriteBatch batch;
    batch.remove_prefix(prefix);
    std::erase_if(model, [&](const auto& row) { return row.first.starts_with(prefix); });
    REQUIRE(tablet()->apply(at(++index), batch.bytes()));
  }
  void to_disk() {
    tablet()->flush();
    machine.settle();
  }
  Rows expected(const RowPage& page) const {
    Rows rows;
    for (const auto& [name, value] : model) {
      if (page.reaches(name) && (page.start_after.empty() || page.in_order(page.start_after, name)))
        rows.emplace_back(name, value);
    }
    if (page.reverse) std::ranges::reverse(rows);
    rows.resize(std::min<uint64_t>(rows.size(), page.rows_max));
    return rows;
  }
  static auto into(Rows& rows) {
    return [&rows](std::string_view name, std::string_view value) {
      rows.emplace_back(name, value);
      return true;
    };
  }
  // As a command reads. `meanwhile` runs between the turns of the loop.
  Rows read_page(
      const RowPage& page, const std::function<void()>& meanwhile = [] {}) {
    Rows rows;
    const auto turn = [&](const auto& work) {
      const uint64_t before = steps_of_thread();
      const bool result = work();
      longest_turn = std::max(longest_turn, steps_of_thread() - before);
      return result;
    };
    if (turn([&] { return tablet()->scan(page, into(rows)); })) return rows;
    std::optional<Result<FetchResult>> answer;
    tablet()->fetch({{}, {page}, nullptr}, [&](Result<FetchResult> result) { answer = std::move(result); });
    while (!answer) {
      meanwhile();
      REQUIRE((turn([&] { return machine.loop.run_one(); }) || machine.background.run_one()));
    }
    REQUIRE(*answer);
    return (*answer)->prefixes[0];
  }
  uint64_t steps_to_read(const RowPage& page) {
    const uint64_t before = steps_of_thread();
    const Rows rows = read_page(page);
    const uint64_t steps = steps_of_thread() - before;
    CHECK(rows == expected(page));
    return steps;
  }

  uint64_t index = 0, longest_turn = 0;
  std::map<std::string, std::string> model;
};

}  // namespace

TEST_CASE("a scan over many tombstones takes linear time in short turns, and the next scan skips them") {
  constexpr uint64_t kRows = 10'000, kTurn = 500;
  const bool rows_on_disk = GENERATE(false, true), deletions_on_disk = GENERATE(false, true);
  const bool by_prefix = GENERATE(false, true), reverse = GENERATE(false, true);
  CAPTURE(rows_on_disk, deletions_on_disk, by_prefix, reverse);
  ThinnedTablet f(kTurn);
  f.write(kRows - 1, 2 * kRows + 1, false);
  if (rows_on_disk) f.to_disk();
  by_prefix ? f.remove_prefix("k101") : f.write(kRows, 2 * kRows, true);
  if (deletions_on_disk) f.to_disk();
  const RowPage page{.prefix = "k", .start_after = {}, .reverse = reverse, .rows_max = 10};
  CHECK(f.steps_to_read(page) < 8 * kRows);
  CHECK(f.longest_turn < 3 * kTurn);
  CHECK(f.steps_to_read(page) < 20);
  f.write(kRows + kRows / 2, kRows + kRows / 2 + 1, false);
  CHECK(f.steps_to_read(page) < 30);
}

TEST_CASE("a scan over tombstones between live rows also runs in short turns") {
  constexpr uint64_t kRows = 10'000, kTurn = 500;
  ThinnedTablet f(kTurn);
  f.write(0, kRows, false);
  if (GENERATE(false, true)) f.to_disk();
  f.write(0, kRows, true, 25);
  CHECK(f.steps_to_read({.prefix = "k", .start_after = {}, .rows_max = kRows / 25}) < 8 * kRows);
  CHECK(f.longest_turn < 3 * kTurn);
}

TEST_CASE("reading a queue with a lasting first row costs only the deletions since the last read") {
  ThinnedTablet f(20'000);
  f.write(0, 1, false);
  for (uint64_t first = 1; first < 5000; first += 100) {
    f.write(first, first + 100, false);
    f.write(first, first + 100, true);
    if (first % 1000 == 1) f.to_disk();
    CHECK(f.steps_to_read({.prefix = "k", .start_after = {}, .rows_max = 10}) < 250);
  }
}

TEST_CASE("skipping tombstones never skips a live row, whatever is written before or during the scan") {
  constexpr uint64_t kKeys = 600;
  const uint64_t seed = GENERATE(range<uint64_t>(1, 9));
  CAPTURE(seed);
  SeededRandom random(seed);
  ThinnedTablet f(random.between(4, 200), seed);
  const auto change = [&] {
    const uint64_t dice = random.below(20), first = random.below(kKeys);
    if (dice < 6) return f.write(first, first + random.between(1, 3), false);
    if (dice < 9) return f.write(first, first + random.below(300), false);
    if (dice < 16) return f.write(first, first + random.below(400), true, random.chance(0.2) ? 7 : 0);
    if (dice < 18) return f.remove_prefix(ThinnedTablet::key(first).substr(0, random.between(6, 7)));
    dice == 18 ? f.tablet()->flush() : f.to_disk();
  };
  for (int round = 0; round < 300; ++round) {
    if (random.chance(0.5)) change();
    RowPage page{.prefix = ThinnedTablet::key(random.below(kKeys)).substr(0, random.between(5, 6)),
                 .start_after = random.chance(0.5) ? "" : ThinnedTablet::key(random.below(kKeys)),
                 .reverse = random.chance(0.5),
                 .rows_max = random.between(1, 50)};
    if (random.chance(0.3)) page.bound = ThinnedTablet::key(random.below(kKeys));
    const auto pinned = f.tablet()->pin({&page.prefix, 1});
    const auto then = f.expected(page);
    const auto rows = f.read_page(page, [&] {
      const uint64_t first = random.below(kKeys);
      if (random.chance(0.2)) f.write(first, first + random.between(1, 40), random.chance(0.5));
    });
    REQUIRE(rows == f.expected(page));
    ThinnedTablet::Rows seen;
    pinned->scan(page, ThinnedTablet::into(seen));
    REQUIRE(seen == then);
  }
}

TEST_CASE("the record of deleted key ranges is bounded, keeps its wide parts, and is dropped after many writes") {
  EmptyStretches empty;
  empty.add({"a", "z", 100});
  for (uint64_t number = 0; number < 5000; ++number) {
    empty.written(ThinnedTablet::key(number));
    REQUIRE(empty.bytes() <= EmptyStretches::kBytesMax);
  }
  CHECK(empty.find_at_or_next("m", false).value_or(Stretch()).end == "z");
  CHECK(empty.find_at_or_next("b", true).value_or(Stretch()).begin == "a");
  for (int i = 0; i < 70'000; ++i) empty.written("zz");
  CHECK(empty.empty());
}

}  // namespace cairn::storage::test
