// Counting rows, and which expire next.
#include <catch2/catch.hpp>

#include <algorithm>
#include <map>
#include <ranges>
#include <set>

#include "base/random.h"
#include "storage/census/due_rows.h"
#include "storage/census/due_shares.h"
#include "storage/census/row_census.h"
#include "storage/census/row_sums.h"
#include "storage/census/scan_turns.h"
#include "storage/tablet/store_census.h"
#include "storage/version/version.h"
#include "tablet_fixture.h"

namespace cairn::storage::test {
namespace {

constexpr RowSum kOneExpiring{1, 1};

// Keys that begin with 'k' count; a value "e123" expires at 123 ms.
RowClass classify(std::string_view key, std::string_view value) {
  if (!key.starts_with('k')) return {};
  return {true, value.starts_with('e') ? std::stoull(std::string(value.substr(1))) : 0};
}

bool has_weight(std::string_view key) { return !key.starts_with('i'); }

struct Counted : TabletFixture {
  explicit Counted(uint64_t seed) : TabletFixture(seed) {
    options.classify = &classify;
    options.has_weight = &has_weight;
    REQUIRE(open());
  }
  RowSum count() {
    std::optional<Result<RowSum>> answer;
    tablet()->count([&](Result<RowSum> result) { answer = std::move(result); });
    CHECK_FALSE(answer);  // never inside the call
    while (!answer && (machine.step() || machine.loop.fire_timer())) {
    }
    REQUIRE(answer);
    REQUIRE(*answer);
    return **answer;
  }
};

RowSum sum_of(const std::map<std::string, std::string>& rows) {
  RowSum sum;
  for (const auto& [key, value] : rows) sum += RowSum::of(classify(key, value).tag());
  return sum;
}

}  // namespace

TEST_CASE("a write counts as a new row until a lookup has shown whether the row existed") {
  RowCensus census(RowSum{10, 0}, 1);
  census.wrote(RowTag::kOther, RowTag::kExpiring);
  CHECK(census.total() == RowSum{11, 1});
  census.record_lookup_started(1);
  CHECK_FALSE(census.all_lookups_done());
  census.start_counting_new_memtable(2);
  census.move_counts_to_sstables(1);
  CHECK_FALSE(census.sstable_row_sum_if_known());
  CHECK(census.apply_lookup_correction(1, {1, 0}) == RowSum{-1, 0});
  CHECK(census.total() == RowSum{10, 1});
  CHECK(census.all_lookups_done());
  CHECK(census.sstable_row_sum_if_known() == RowSum{10, 1});
}

TEST_CASE("a lookup that ends after a clear or a full count does not change the row count") {
  RowCensus census(std::nullopt, 1);
  census.wrote(RowTag::kOther, RowTag::kCounted);
  census.record_lookup_started(1);
  census.start_counting_new_memtable(2);
  census.count_begun();
  census.wrote(RowTag::kOther, RowTag::kCounted);
  CHECK_FALSE(census.known());
  census.apply_full_scan_count({5, 0});  // the row of the first memtable had been there before
  CHECK(census.total() == RowSum{6, 0});
  CHECK_FALSE(census.sstable_row_sum_if_known());
  CHECK(census.apply_lookup_correction(1, {1, 0}) == RowSum{});
  CHECK(census.total() == RowSum{6, 0});
  CHECK(census.sstable_row_sum_if_known() == RowSum{5, 0});
  census.record_lookup_started(2);
  census.reset_after_clear(3);
  CHECK(census.apply_lookup_correction(2, {1, 0}) == RowSum{});
  CHECK(census.total() == RowSum{});
}

TEST_CASE("saved row counts round-trip, and a corrupt or truncated encoding yields no counts") {
  const StoredSums sums{{7, {{100}, {5, 2}}}, {900, {{1ull << 40}, {1ll << 40, 0}}}};
  std::string bytes = encode_row_sums(sums);
  const StoredSums read = decode_row_sums(bytes);
  REQUIRE(read.size() == 2);
  CHECK(read.at(7).flushed == LogIndex{100});
  CHECK(read.at(7).sum == RowSum{5, 2});
  CHECK(read.at(900).sum.rows == 1ll << 40);
  for (size_t i = 0; i < bytes.size(); ++i) {
    bytes[i] ^= 4;
    CHECK(decode_row_sums(bytes).empty());
    CHECK(decode_row_sums(std::string_view(bytes).substr(0, i)).empty());
    bytes[i] ^= 4;
  }
}

TEST_CASE("the expiry index returns every row once, soon after it has expired") {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    SeededRandom random(seed);
    DueRows due(1 << 20);
    std::multimap<uint64_t, std::string> model;  // by expiry
    uint64_t now = 1'700'000'000'000;
    std::vector<std::string> taken;
    for (int i = 0; i < 3000; ++i) {
      const uint64_t expiry = now + (1ull << random.below(30)) + random.below(5000) - 1000;
      const std::string key = "key" + std::to_string(i);
      due.add_if_within_horizon(key, expiry, now);
      model.emplace(expiry, key);
      now += 1ull << random.below(16);
      taken.clear();
      due.take_expired_keys(now, 1 + random.below(100), taken);
      for (const std::string& one : taken) {
        const auto at = std::ranges::find(model, one, &std::pair<const uint64_t, std::string>::second);
        REQUIRE(at != model.end());
        CHECK(at->first <= now);
        model.erase(at);
      }
    }
    taken.clear();
    due.take_expired_keys(now, 1'000'000, taken);
    for (const std::string& one : taken) {
      model.erase(std::ranges::find(model, one, &std::pair<const uint64_t, std::string>::second));
    }
    CHECK((model.empty() || model.begin()->first > now - DueRows::kPreciseMs));
    now += 1ull << 31;
    taken.clear();
    due.take_expired_keys(now, 1'000'000, taken);
    CHECK(taken.size() == model.size());
    CHECK(due.empty());
    CHECK(due.bytes() == 0);
  }
}

TEST_CASE("a full expiry index drops the latest rows, and reports up to when it is complete") {
  DueRows due(64 << 10);
  for (uint64_t i = 0; i < 10'000; ++i) due.add_if_within_horizon("row " + std::to_string(i), 1000 + i * 1000, 0);
  CHECK(due.bytes() <= 64 << 10);
  const uint64_t until = due.complete_until_ms();
  REQUIRE(until < 10'000'000);
  REQUIRE(until > 100'000);
  std::vector<std::string> taken;
  due.take_expired_keys(until, 1'000'000, taken);
  CHECK(taken.size() + 1 >= until / 1000 - 1);

  // Somebody goes through all rows; meanwhile others are written.
  due.fill_begun();
  due.add_if_within_horizon("new", until + 500, until);
  DueRows rest(1 << 20);
  for (uint64_t i = 0; i < 10'000; ++i) {
    if (1000 + i * 1000 >= until) rest.add_if_within_horizon("row " + std::to_string(i), 1000 + i * 1000, until);
  }
  due.merge_from(std::move(rest));
  taken.clear();
  due.take_expired_keys(until + 5000, 1'000'000, taken);
  CHECK(std::ranges::count(taken, "new") == 1);
  CHECK(taken.size() >= 5);
  CHECK(due.complete_until_ms() > until + 5000);
}

TEST_CASE("a tablet's count is that of its rows, whatever happens to them") {
  for (uint64_t seed = 1; seed <= 60; ++seed) {
    INFO("seed " << seed);
    Counted f(seed);
    SeededRandom random(seed * 7919);
    std::map<std::string, std::string> model;
    uint64_t index = 0;
    const auto random_key = [&] { return (random.chance(0.8) ? "k" : "x") + std::to_string(random.below(300)); };
    for (int step = 0; step < 400; ++step) {
      const uint64_t what = random.below(100);
      if (what < 60) {
        WriteBatch batch;
        for (uint64_t n = 1 + random.below(8); n > 0; --n) {
          const std::string key = random_key();
          if (random.chance(0.25)) {
            batch.remove(key);
            model.erase(key);
          } else {
            model[key] = random.chance(0.4) ? "e" + std::to_string(1'000'000 + random.below(1000))
                                            : std::string(random.below(200), 'v');
            batch.put(key, model[key]);
          }
        }
        REQUIRE(f.tablet()->apply(at(++index), batch.bytes()));
      } else if (what < 62) {
        WriteBatch batch;
        batch.put("k1", "");
        batch.clear_all();
        batch.put("k2", "e1000000");
        model = {{"k2", "e1000000"}};
        REQUIRE(f.tablet()->apply(at(++index), batch.bytes()));
      } else if (what < 70) {
        f.tablet()->flush();
      } else if (what < 75) {
        (void)f.machine.loop.fire_timer();
      } else if (what < 90) {
        for (uint64_t n = random.below(30); n > 0; --n) (void)f.machine.step();
      } else if (what < 97) {
        const RowSum expected = sum_of(model);
        CHECK(f.count() == expected);
      } else {
        // What was not flushed comes again out of the log.
        f.tablet()->flush();
        f.machine.settle();
        if (random.chance(0.7)) (void)f.machine.loop.fire_timer();
        f.machine.settle();
        REQUIRE(f.tablet()->flushed().index.value == index);
        REQUIRE(f.open());
      }
    }
    CHECK(f.count() == sum_of(model));
    while (f.tablet()->row_sum() != sum_of(model) && (f.machine.step() || f.machine.loop.fire_timer())) {
    }
    CHECK(f.tablet()->row_sum() == sum_of(model));
  }
}

TEST_CASE("the weight of a tablet is that of its rows, through deleted prefixes, flushes and restarts") {
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    INFO("seed " << seed);
    Counted f(seed);
    SeededRandom random(seed * 104'729);
    std::map<std::string, std::string> model;
    uint64_t index = 0;
    bool weighs = false;
    const auto random_name = [&](uint64_t digits) {
      std::string name(1, "kxxi"[random.below(4)]);
      for (; digits > 0; --digits) name += std::to_string(random.below(4));
      return name;
    };
    const auto check_weight = [&] {
      int64_t bytes = 0;
      for (const auto& [key, value] : model) bytes += has_weight(key) ? std::ssize(key) + std::ssize(value) : 0;
      const RowSum sum = f.count();
      CHECK(sum.rows == sum_of(model).rows);
      CHECK((weighs ? sum.bytes : f.tablet()->row_sum().bytes) == (weighs ? bytes : 0));
    };
    for (int step = 0; step < 400; ++step) {
      const uint64_t what = random.below(100);
      WriteBatch batch;
      if (what < 55) {
        for (uint64_t n = 1 + random.below(8); n > 0; --n) {
          const std::string key = random_name(3);
          if (random.chance(0.25)) {
            batch.remove(key);
            model.erase(key);
          } else {
            batch.put(key, model[key] = std::string(random.below(200), 'v'));
          }
        }
      } else if (const std::string prefix = random_name(random.below(3)); what < 67 && !prefix.starts_with('k')) {
        batch.remove_prefix(prefix);
        std::erase_if(model, [&](const auto& row) { return row.first.starts_with(prefix); });
      } else if (what == 67) {
        batch.clear_all();
        model.clear();
      } else if (what < 74) {
        f.tablet()->flush();
      } else if (what < 78) {
        (void)f.machine.loop.fire_timer();
      } else if (what < 88) {
        for (uint64_t n = random.below(30); n > 0; --n) (void)f.machine.step();
      } else if (what < 90) {
        f.tablet()->weigh(weighs = random.chance(0.8));
        batch.put("i", model["i"] = "");  // Weighing ends with the next write.
      } else if (what < 98) {
        check_weight();
      } else {
        f.tablet()->flush();
        f.machine.settle();
        if (random.chance(0.7)) (void)f.machine.loop.fire_timer();
        f.machine.settle();
        REQUIRE(f.open());
        f.tablet()->weigh(weighs);
        batch.put("i", model["i"] = "");
      }
      if (!batch.empty()) REQUIRE(f.tablet()->apply(at(++index), batch.bytes()));
    }
    check_weight();
  }
}

TEST_CASE("weights are stored in a version of their own, which only a store that weighs rows writes") {
  const std::string plain = encode_row_sums({{7, {{100}, {5, 2}}}}),
                    weighed = encode_row_sums({{7, {{100}, {5, 2, 900}}}});
  CHECK(plain[8] == 1);
  CHECK(weighed[8] == 2);
  CHECK(decode_row_sums(weighed).at(7).sum == RowSum{5, 2, 900});
  CHECK(decode_row_sums(encode_row_sums({{7, {{100}, {5, 2, 0, 1}}}})).at(7).sum == RowSum{5, 2, 0, 1});
}

TEST_CASE("a count stays exact when lookups are given up during a scan") {
  Counted f(GENERATE(range(1, 6)));
  uint64_t index = 0;
  const auto overwrite = [&](int memtables) {  // faster than any lookup
    for (int i = 0; i < memtables; ++i) {
      put(f.tablet(), ++index, "k", "v");
      f.tablet()->flush();
    }
  };
  overwrite(8);
  std::optional<RowSum> during;
  f.tablet()->count([&](Result<RowSum> sum) { during = *sum; });
  overwrite(8);
  CHECK(f.count() == RowSum{1, 0});
  f.machine.settle();
  CHECK(during == RowSum{1, 0});
  CHECK(f.count() == RowSum{1, 0});
}

TEST_CASE("a row count includes every write that was made before it was requested") {
  const uint64_t seed = GENERATE(range(1, 21));
  Counted f(seed);
  SeededRandom random(seed);
  int64_t rows = 0, unanswered = 0;
  for (int turn = 0; turn < 600; ++turn) {
    const uint64_t dice = random.below(10);
    if (dice < 4) {
      ++rows;
      put(f.tablet(), static_cast<uint64_t>(rows), "k" + std::to_string(rows), "v");
      if (dice < 2) f.tablet()->flush();
    } else if (dice < 7) {
      ++unanswered;
      f.tablet()->count([&unanswered, least = rows](Result<RowSum> sum) {
        --unanswered;
        CHECK(sum->rows >= least);
      });
    } else {
      for (uint64_t steps = random.below(6); steps > 0; --steps) f.machine.step();
    }
  }
  CHECK(f.count().rows == rows);
  f.machine.settle();
  CHECK(unanswered == 0);
}

TEST_CASE("the next start knows the number of rows without reading them") {
  Counted f(1);
  for (uint64_t i = 1; i <= 500; ++i) put(f.tablet(), i, "k" + std::to_string(i), "e900000000");
  f.tablet()->flush();
  f.machine.settle();
  while (f.machine.loop.fire_timer()) f.machine.settle();
  REQUIRE(f.open());
  CHECK(f.tablet()->row_sum() == RowSum{500, 500});
}

TEST_CASE("a start that cannot read a table saves no number of rows for the next one") {
  Counted f(1);
  for (uint64_t i = 1; i <= 10; ++i) put(f.tablet(), i, "k" + std::to_string(i), "v");
  f.tablet()->flush();
  f.machine.settle();
  const std::string path = "/data/sst/" + f.fs.list("/data/sst")->front(), bytes = *read_file(f.fs, path);
  REQUIRE(write_file_atomic(f.fs, path, "short"));
  REQUIRE(f.open());
  StoreCensus::of(*f.store)->save_sums();
  while (!StoreCensus::of(*f.store)->save_sums_now()) REQUIRE(f.machine.step());
  REQUIRE(write_file_atomic(f.fs, path, bytes));
  REQUIRE(f.open());
  CHECK(f.count().rows == 10);
}

TEST_CASE("the saved row count is right after a restart, whenever the flush and its lookups ended") {
  const bool stops = GENERATE(false, true);
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    Counted f(seed);
    for (uint64_t index = 0; index < 300;) {
      for (int i = 0; i < 100; ++i) put(f.tablet(), ++index, "k" + std::to_string(i), "v");
      f.tablet()->flush();
      // The timer that saves the sums fires at any point of the flush and of the lookup.
      while (!stops && f.machine.step()) (void)f.machine.loop.fire_timer();
    }
    while (stops && !StoreCensus::of(*f.store)->save_sums_now()) REQUIRE(f.machine.step());
    while (!stops && f.machine.loop.fire_timer()) f.machine.settle();
    REQUIRE(f.open());
    CHECK(f.tablet()->row_sum() == RowSum{100, 0});
  }
}

TEST_CASE("a count that begins between the parts of an entry loses no row of the first part") {
  Counted f(1);
  for (uint64_t i = 1; i <= 10; ++i) put(f.tablet(), i, "k" + std::to_string(i), "v");
  f.tablet()->flush();
  f.machine.settle();
  REQUIRE(f.open());  // The sum was not saved yet, so the rows are counted again.
  WriteBatch first, last;
  first.put("kfirst", "v");
  last.put("klast", "v");
  const AppliedPosition position{{11}, {1}, 11, 11};
  REQUIRE(f.tablet()->apply_part(position, first.bytes(), 0, false));
  CHECK(f.count().rows == 10);
  REQUIRE(f.tablet()->apply_part(position, last.bytes(), 1, true));
  CHECK(f.count().rows == 12);
}

TEST_CASE("expired rows are returned once, also after a restart") {
  Counted f(1);
  for (uint64_t i = 1; i <= 500; ++i) put(f.tablet(), i, "k" + std::to_string(i), "e" + std::to_string(10'000 + i));
  std::vector<std::string> keys;
  f.tablet()->take_due(9'000, 1000, keys);
  CHECK(keys.empty());
  f.tablet()->take_due(10'000 + 100 + DueRows::kPreciseMs, 1000, keys);
  CHECK(keys.size() >= 100);
  CHECK(keys.size() < 100 + DueRows::kPreciseMs);
  f.tablet()->flush();
  f.machine.settle();
  REQUIRE(f.open());
  keys.clear();
  f.tablet()->take_due(20'000, 1000, keys);  // nobody has looked yet
  CHECK(keys.empty());
  f.machine.settle();
  f.tablet()->take_due(20'000, 1000, keys);
  CHECK(std::set(keys.begin(), keys.end()).size() == 500);
}

TEST_CASE("a tablet reports expired rows until they are taken, also before a scan has found them") {
  Counted f(1);
  for (uint64_t i = 1; i <= 5; ++i) put(f.tablet(), i, "k" + std::to_string(i), "e10000");
  f.tablet()->flush();
  f.machine.settle();
  CHECK_FALSE(f.tablet()->has_due(9'000));
  REQUIRE(f.open());
  CHECK(f.tablet()->has_due(20'000));  // nobody has looked yet
  f.machine.settle();
  CHECK(f.tablet()->has_due(20'000));
  std::vector<std::string> keys;
  f.tablet()->take_due(20'000, 1000, keys);
  CHECK(keys.size() == 5);
  CHECK_FALSE(f.tablet()->has_due(20'000));
}

namespace {

// A tablet with far more expiring rows than its index of due rows holds, and an owner who deletes what is due.
struct ManyExpiring : Counted {
  static constexpr uint64_t kBeginMs = 1'000'000;
  explicit ManyExpiring(uint64_t seed) : Counted(seed) {
    options = {.memtable_bytes = 1 << 20, .compaction = {}, .io = {}, .due_rows_bytes = 32 << 10};
    options.classify = [](std::string_view key, std::string_view value) {
      classified += !value.empty();
      const bool expires = value.starts_with('e');
      return RowClass{key.starts_with('k'), expires ? get_fixed<uint64_t>(value.data() + 1) : 0};
    };
    REQUIRE(open());
  }
  void write(const std::string& key, uint64_t expiry_ms) {
    std::string value(1, expiry_ms != 0 ? 'e' : 'v');
    put_u64(value, expiry_ms);
    while (value.size() < 100) put_u64(value, machine.random.next());
    WriteBatch batch;
    batch.put(key, value);
    apply(batch);
    expiries.erase(key);
    if (expiry_ms != 0) expiries[key] = expiry_ms;
    if (index % 1000 == 0) machine.settle();
  }
  void apply(const WriteBatch& batch) { REQUIRE(tablet()->apply({{++index}, {1}, now_ms, 0}, batch.bytes())); }
  void tick(uint64_t ms) {
    now_ms += ms;
    std::vector<std::string> keys;
    while (tablet()->take_due(now_ms, 1000, keys)) {
    }
    WriteBatch batch;
    for (const std::string& key : keys) {
      const auto found = expiries.find(key);
      if (found == expiries.end() || found->second > now_ms) continue;
      latest_ms = std::max(latest_ms, now_ms - found->second);
      expiries.erase(found);
      batch.remove(key);
    }
    if (!batch.bytes().empty()) apply(batch);
    machine.settle();
  }
  static inline uint64_t classified = 0;
  std::map<std::string, uint64_t> expiries;  // The rows that are still to be deleted.
  uint64_t now_ms = kBeginMs, index = 0, latest_ms = 0;
};

}  // namespace

// `test_storage -s "rows that far exceed*"` prints the cost of the scans in docs/limits.md#expiring-keys.
TEST_CASE("far more expiring rows than the expiry index holds all expire within few scans") {
  constexpr uint64_t kRows = 150'000, kLifeMs = 2'000'000;
  ManyExpiring f(1);
  for (uint64_t i = 0; i < kRows; ++i) f.write("k" + std::to_string(i), f.now_ms + 1 + f.machine.random.below(kLifeMs));
  f.machine.settle();
  ManyExpiring::classified = 0;
  while (!f.expiries.empty() && f.now_ms < f.kBeginMs + 2 * kLifeMs) f.tick(250);
  CHECK(f.expiries.size() == 0);
  const double passes = static_cast<double>(ManyExpiring::classified) / kRows;
  CHECK(passes < 20);
  CHECK(f.latest_ms < kLifeMs / 12);
  CHECK(f.count().rows == 0);
}

TEST_CASE("an incremental scan for expired rows misses none under writes, counts, compactions and restarts") {
  for (uint64_t seed = 1; seed <= 3; ++seed) {
    ManyExpiring f(seed);
    Random& random = f.machine.random;
    std::set<std::string> lasting;
    const auto write = [&](uint64_t expiry_ms) {
      const std::string key = "k" + std::to_string(random.below(30'000));
      const bool lasts = random.chance(0.1);
      f.write(key, lasts ? 0 : expiry_ms);
      lasting.erase(key);
      if (lasts) lasting.insert(key);
    };
    for (int i = 0; i < 20'000; ++i) write(f.now_ms + (random.chance(0.6) ? 5000 : 1 + random.below(60'000)));
    for (int i = 0; i < 150; ++i) {
      f.tick(100);
      for (uint64_t n = random.below(20); n > 0; --n) write(f.now_ms + 1 + random.below(20'000));
      if (random.chance(0.03)) f.tablet()->compact([](const Result<void>&) {});
      if (random.chance(0.05)) REQUIRE(f.count().rows == std::ssize(f.expiries) + std::ssize(lasting));
      if (random.chance(0.01)) {
        f.tablet()->flush();
        f.machine.settle();
        REQUIRE(f.open());
      }
    }
    for (int i = 0; i < 1000 && !f.expiries.empty(); ++i) f.tick(200);
    REQUIRE(f.expiries.size() == 0);
    REQUIRE(f.count().rows == std::ssize(lasting));
  }
}

TEST_CASE("while a pass is deferred, new rows expire in time, and the old ones within the longest wait") {
  ManyExpiring f(1);
  for (uint64_t i = 0; i < 60'000; ++i) f.write("k" + std::to_string(i), i % 20 == 0 ? f.now_ms + 20'000 + 2 * i : 0);
  while (f.expiries.size() > 2900) f.tick(100);
  f.tablet()->flush();
  f.machine.settle();
  REQUIRE(f.open());  // The first pass comes at once, and defers the second.
  const auto is_late = [&] { return std::ranges::min(f.expiries | std::views::values) + 2000 < f.now_ms; };
  while (!f.expiries.empty() && !is_late()) f.tick(1000);
  REQUIRE(!f.expiries.empty());
  f.write("knew", f.now_ms + 100);
  f.tick(100 + DueRows::kPreciseMs);
  CHECK_FALSE(f.expiries.contains("knew"));
  while (!f.expiries.empty() && f.now_ms < f.kBeginMs + 2'000'000) f.tick(100);
  CHECK(f.expiries.size() == 0);
  CHECK(f.latest_ms < f.store->table_bytes() / (32 << 10) * 1000);
}

TEST_CASE("a scan for expired rows does not wait for a future time after the range's clock has gone back") {
  constexpr uint64_t kAheadMs = 86'400'000, kLifeMs = 300'000;
  ManyExpiring f(1);
  const auto write_rows = [&](const std::string& prefix, uint64_t rows) {
    for (uint64_t i = 0; i < rows; ++i) f.write(prefix + std::to_string(i), f.now_ms + 20'000 + kLifeMs * i / rows);
  };
  const bool defers_while_ahead = GENERATE(false, true);
  f.now_ms += kAheadMs;
  if (defers_while_ahead) write_rows("kahead", 40'000);
  f.tick(30'000);
  f.expiries.clear();  // The rows so far keep their deadlines, which are a day away again.
  f.now_ms = f.kBeginMs;
  write_rows("k", defers_while_ahead ? 2000 : 30'000);
  while (!f.expiries.empty() && f.now_ms < f.kBeginMs + 3 * kLifeMs) f.tick(500);
  CHECK(f.expiries.size() == 0);
}

TEST_CASE("a busy tablet may use the share of the expiry index that other tablets do not need") {
  ManyExpiring f(1);
  f.options.due_rows_bytes = 512 << 10;  // A 64th of it holds about 400 rows.
  REQUIRE(f.open());
  for (uint64_t range = 2; range <= 64; ++range) {
    std::string value = "e";
    put_u64(value, 2 * f.kBeginMs);
    put(f.tablet(range), 1, "k", value);
  }
  for (uint64_t i = 0; i < 60'000; ++i) f.write("k" + std::to_string(i), i % 20 == 0 ? f.now_ms + 20'000 + i : 0);
  if (GENERATE(false, true)) {
    for (const RangeId range : f.store->tablets()) f.store->find(range)->flush();
    f.machine.settle();
    REQUIRE(f.open());
    for (const RangeId range : f.store->tablets()) (void)f.store->find(range)->has_due(f.now_ms);
  }
  while (!f.expiries.empty() && f.now_ms < f.kBeginMs + 100'000) f.tick(100);
  CHECK(f.expiries.size() == 0);
  CHECK(f.latest_ms <= 100 + DueRows::kPreciseMs);
}

TEST_CASE("indexes of due rows that are too large together shrink to a common size, and small ones keep all") {
  constexpr size_t kBytes = 1 << 20;
  DueShares shares(kBytes);
  std::vector<DueRows> indexes(10, DueRows(kBytes));
  for (DueRows& index : indexes) shares.join(index);
  const auto fill = [&](DueRows& index, uint64_t rows) {
    for (uint64_t i = 0; i < rows; ++i) {
      const size_t before = index.bytes();
      index.add_if_within_horizon("row " + std::to_string(i), 1000 + (rows - i) * 10, 0);
      shares.charge_growth_and_trim_indexes(index, before);
      REQUIRE(shares.total_index_bytes() <= kBytes + kBytes / 16);
    }
  };
  fill(indexes[0], 1000);
  fill(indexes[1], 40'000);
  CHECK(indexes[1].complete_until_ms() == DueRows::kForEver);
  CHECK(shares.max_bytes_for_index(indexes[2]) == (kBytes - indexes[0].bytes()) / 2);
  fill(indexes[2], 40'000);
  CHECK(indexes[0].complete_until_ms() == DueRows::kForEver);
  for (const size_t large : {1, 2}) {
    CHECK(indexes[large].complete_until_ms() != DueRows::kForEver);
    CHECK((indexes[large].bytes() > kBytes / 3 && indexes[large].bytes() < kBytes * 6 / 10));
  }
  shares.leave(indexes[1]);
  CHECK(shares.max_bytes_for_index(indexes[2]) == kBytes - indexes[0].bytes());
}

TEST_CASE(
    "background scans run one at a time for a fifth of the time, and short ones overtake a long one only briefly") {
  Machine machine;
  ScanTurns turns(machine.loop, machine.clock);
  std::vector<std::pair<uint64_t, Instant>> begun;
  const auto ask = [&](uint64_t bytes) {
    turns.enqueue_scan(bytes, [&, bytes] {
      begun.emplace_back(bytes, machine.clock.now());
      return true;
    });
  };
  REQUIRE(turns.try_take_idle_scan_slot());
  ask(1000);
  ask(300);
  turns.enqueue_scan(1, [] { return false; });
  CHECK(begun.empty());
  CHECK_FALSE(turns.try_take_idle_scan_slot());
  turns.release_slot_and_start_next();
  while (begun.size() < 5) {
    ask(300);
    machine.clock.advance(kSecond);
    turns.release_slot_and_start_next();
    REQUIRE(machine.loop.fire_timer());
  }
  for (size_t i = 0; i < begun.size(); ++i) {
    CHECK(begun[i].first == (i == 3 ? 1000 : 300));
    CHECK(begun[i].second == begun[0].second + i * 5 * kSecond);
  }
}

TEST_CASE("urgent scans run two at a time, without a pause") {
  Machine machine;
  ScanTurns turns(machine.loop, machine.clock);
  int asked = 0;
  for (int i = 0; i < 5; ++i)
    turns.enqueue_urgent_scan([&] { return ++asked != 3; });  // The third is no longer needed.
  CHECK(asked == 2);
  machine.clock.advance(kSecond);
  turns.finish_urgent_and_start_next();
  CHECK(asked == 4);
}

TEST_CASE("a tablet that is dropped before or during its scan does not block the scans of others") {
  Counted f(1);
  for (const uint64_t range : {1, 2, 3}) {
    put(f.tablet(range), 1, "k", "e5000");
    f.tablet(range)->flush();
  }
  f.machine.settle();
  REQUIRE(f.open());
  std::vector<std::string> keys;
  for (const uint64_t range : {1, 2, 3}) f.tablet(range)->take_due(6000, 10, keys);
  REQUIRE(f.store->drop({1}));
  REQUIRE(f.store->drop({2}));
  f.machine.settle();
  f.tablet(3)->take_due(6000, 10, keys);
  CHECK(keys == std::vector<std::string>{"k"});
}

TEST_CASE("a scan of many runs reads less far ahead in each") {
  Counted f(1);
  f.options.memtable_bytes = f.options.memtable_budget_bytes = 8 << 20;
  f.options.compression = Compression::kNone;
  REQUIRE(f.open());
  for (uint64_t i = 1; i <= 1000; ++i) put(f.tablet(), i, "k" + std::to_string(i), std::string(1000, 'v'));
  f.tablet()->flush();
  f.machine.settle();
  const std::string path = "/data/sst/" + f.fs.list("/data/sst")->at(0);
  const auto bytes_of_a_read = [&](size_t runs) {
    std::vector<std::shared_ptr<Sstable>> tables;
    while (tables.size() < runs) tables.push_back(*Sstable::open(f.faulty, path, tables.size() + 1));
    const uint64_t before = f.faulty.calls(FileOp::kRead);
    DiskSource source(0);
    for (uint32_t block = 0; block < tables[0]->blocks(); ++block) {
      for (const auto& table : tables) REQUIRE(source.load(*table, block, BlockUse::kScan));
    }
    return source.stored_bytes_read() / (f.faulty.calls(FileOp::kRead) - before);
  };
  CHECK(bytes_of_a_read(8) > 64 << 10);
  CHECK(bytes_of_a_read(64) <= 32 << 10);
}

TEST_CASE("the scan of a tablet that was dropped reads no further") {
  ManyExpiring f(1);
  for (uint64_t i = 0; i < 3000; ++i) f.write("k" + std::to_string(i), 2 * f.kBeginMs);
  f.tablet()->flush();
  f.machine.settle();
  REQUIRE(f.open());
  ManyExpiring::classified = 0;
  REQUIRE(f.tablet()->has_due(f.now_ms));
  while (ManyExpiring::classified == 0) REQUIRE(f.machine.step());
  REQUIRE(f.store->drop({1}));
  f.machine.settle();
  CHECK(ManyExpiring::classified < 3000);
}

TEST_CASE("after a start, new rows expire in time while the first pass waits for its turn") {
  ManyExpiring f(1);
  f.write("kold", f.now_ms + 100);
  f.tablet()->flush();
  f.machine.settle();
  REQUIRE(f.open());
  ScanTurns& turns = StoreCensus::of(*f.store)->scan_turns();
  REQUIRE(turns.try_take_idle_scan_slot());
  f.write("knew", f.now_ms + 100);
  f.tick(100 + DueRows::kPreciseMs);
  CHECK((f.expiries.contains("kold") && !f.expiries.contains("knew")));
  turns.release_slot_and_start_next();
  f.machine.settle();
  f.tick(100);
  CHECK(f.expiries.empty());
}

TEST_CASE("the lookups that correct the row count read each block once") {
  constexpr uint64_t kRows = 2000;
  Counted f(1);
  f.options.memtable_bytes = f.options.memtable_budget_bytes = 8 << 20;
  f.options.block_cache_bytes = GENERATE(1 << 10, 1 << 20);
  REQUIRE(f.open());
  const auto write_all = [&](uint64_t first_index) {
    for (uint64_t i = 0; i < kRows; ++i)
      put(f.tablet(), first_index + i, "k" + std::to_string(i * 761 % kRows), "value");
  };
  write_all(1);
  f.tablet()->flush();
  f.machine.settle();
  const uint64_t before = f.faulty.calls(FileOp::kRead);
  write_all(kRows + 1);
  CHECK(f.count().rows == kRows);
  CHECK(f.faulty.calls(FileOp::kRead) - before < kRows / 20);
}

TEST_CASE("a table of expired rows counts as obsolete and goes when its time has come") {
  Counted f(1);
  f.options.expired_grace_ms = 1000;
  f.options.expiry = [](std::string_view key, std::string_view value) { return classify(key, value).expiry_ms; };
  REQUIRE(f.open());
  for (uint64_t i = 1; i <= 500; ++i) put(f.tablet(), i, "k" + std::to_string(i), "e20000");
  f.tablet()->flush();
  f.machine.settle();
  REQUIRE(f.tablet()->stats().sstable_bytes > 0);
  CHECK(f.tablet()->stats().amplification.live_bytes > 0);
  put(f.tablet(), 2050, "x", "");  // 20.5 s
  CHECK(f.tablet()->stats().amplification.live_bytes == 0);
  f.machine.settle();
  CHECK(f.tablet()->stats().sstable_bytes > 0);
  std::vector<std::string> keys;
  f.tablet()->take_due(20'500, 1000, keys);
  put(f.tablet(), 2200, "x", "");
  f.machine.settle();
  CHECK(f.tablet()->stats().sstable_bytes == 0);
}

TEST_CASE("expired rows stay on disk until the replica has taken them for deletion") {
  Counted f(1);
  f.options.expired_grace_ms = 60'000;
  f.options.expiry = [](std::string_view key, std::string_view value) { return classify(key, value).expiry_ms; };
  REQUIRE(f.open());
  for (uint64_t i = 1; i <= 500; ++i) put(f.tablet(), i, "k" + std::to_string(i), "e20000");
  f.tablet()->flush();
  f.machine.settle();
  std::vector<std::string> keys;
  f.tablet()->take_due(90'000, 10, keys);
  put(f.tablet(), 9000, "x", "");  // 90 s
  f.machine.settle();
  CHECK(f.tablet()->stats().sstable_bytes > 0);
  f.tablet()->take_due(90'000, 1000, keys);
  put(f.tablet(), 9001, "x", "");
  f.machine.settle();
  CHECK(f.tablet()->stats().sstable_bytes == 0);
}

TEST_CASE("deleted rows leave the disk of a tablet that nobody writes to") {
  Counted f(1);
  SeededRandom random(5);
  for (uint64_t i = 1; i <= 300; ++i) {
    std::string value = "x";  // has no expiry
    while (value.size() < 20'000) value += static_cast<char>(random.next());
    put(f.tablet(), i, "k" + std::to_string(i), value);
  }
  f.tablet()->flush();
  f.machine.settle();
  REQUIRE(f.tablet()->stats().sstable_bytes > 5'000'000);
  for (uint64_t i = 1; i <= 299; ++i) remove(f.tablet(), 300 + i, "k" + std::to_string(i));
  const Instant deleted = f.machine.clock.now();
  while (f.machine.clock.now() < deleted + 60 * kSecond && f.machine.loop.fire_timer()) f.machine.settle();
  CHECK(f.tablet()->stats().sstable_bytes < 100'000);
  CHECK(f.count() == RowSum{1, 0});
}

TEST_CASE("the receiver of a snapshot takes over its count, unless that lacks the weights") {
  const bool receiver_weighs = GENERATE(false, true);
  Counted f(1);
  for (uint64_t i = 1; i <= 300; ++i) put(f.tablet(), i, "k" + std::to_string(i % 200), "v");
  REQUIRE(f.count() == RowSum{200, 0});
  Checkpoint made;
  f.tablet()->checkpoint([&](Result<Checkpoint> result) { made = result.value_or(Checkpoint()); });
  f.machine.settle();
  REQUIRE(made.rows == RowSum{200, 0});

  REQUIRE(f.store->create({2}));
  f.tablet(2)->weigh(receiver_weighs);
  f.store->install_checked({2}, made.dir, made.manifest, made.position, made.rows,
                           [](const Result<void>& result) { REQUIRE(result); });
  f.machine.settle();
  uint64_t reads = 0;
  f.faulty.set_policy({.after_read = [&](const std::string&, uint64_t, std::span<char>, size_t&) { ++reads; }});
  RowSum counted;
  f.tablet(2)->count([&](Result<RowSum> result) { counted = result.value_or(RowSum()); });
  f.machine.settle();
  CHECK(counted.rows == 200);
  CHECK((counted.bytes > 0) == receiver_weighs);
  CHECK((reads > 0) == receiver_weighs);
  f.faulty.set_policy({});
}

TEST_CASE("a snapshot has no count if its rows expire, or were cleared during its flush") {
  const bool clears = GENERATE(false, true);
  Counted f(1);
  for (uint64_t i = 1; i <= 100; ++i) put(f.tablet(), i, "k" + std::to_string(i), clears ? "v" : "e9999999999999");
  Checkpoint made;
  f.tablet()->checkpoint([&](Result<Checkpoint> result) { made = result.value_or(Checkpoint()); });
  if (clears) {
    WriteBatch batch;
    batch.clear_all();
    REQUIRE(f.tablet()->apply({.index = {101}, .term = {1}}, batch.bytes()));
  }
  f.machine.settle();
  REQUIRE(made.position.index == LogIndex{100});
  CHECK_FALSE(made.rows);
}

}  // namespace cairn::storage::test
