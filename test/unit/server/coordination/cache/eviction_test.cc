// The pure parts of a size limit: the balance of a keyspace, the table of uses, the choice of victims, and formats.
#include <catch2/catch.hpp>

#include "base/checksum.h"
#include "server/cluster/state/keyspace_record.h"
#include "server/commands/rows/row_class.h"
#include "server/commands/rows/row_format.h"
#include "server/coordination/cache/size_balance.h"
#include "server/coordination/cache/victim_walk.h"
#include "server/replica/evaluation/key_use_table.h"
#include "storage/rows/write_batch.h"

namespace cairn::server {
namespace {

using SizeLeader = SizeBalance::Range::Leader;
constexpr SizeLimit kLruLimit{3200, EvictionPolicy::kAllKeysLru};

SizeBalance::Range sized_range(uint64_t bytes, SizeLeader leader = SizeLeader::kThisNode, uint64_t expiring = 0) {
  return {{1, bytes, 10, expiring}, leader};
}

void set_ranges(SizeBalance& balance, const SizeLimit& limit, const std::vector<SizeBalance::Range>& ranges,
                uint64_t unweighed = 0) {
  balance.recompute_size_and_excess(limit, ranges, unweighed);
}

uint64_t numbered_hash(uint64_t number) { return hash64(std::to_string(number)); }

TEST_CASE("a node evicts its share of the excess, and no more until other nodes report again") {
  SizeBalance balance;
  set_ranges(balance, kLruLimit, {sized_range(1000), sized_range(3000, SizeLeader::kPeer)});
  CHECK(balance.own_excess() == 201);
  balance.evicting(201);
  set_ranges(balance, kLruLimit, {sized_range(799), sized_range(3000, SizeLeader::kPeer)});
  CHECK(balance.own_excess() == 0);
  balance.note_peer_report();
  set_ranges(balance, kLruLimit, {sized_range(799), sized_range(3000, SizeLeader::kPeer)});
  CHECK(balance.own_excess() == 126);
}

TEST_CASE("the last reported size of a silent leader causes no evictions on other nodes") {
  SizeBalance balance;
  set_ranges(balance, kLruLimit, {sized_range(1500), sized_range(90'000, SizeLeader::kSilent)});
  CHECK(balance.own_excess() == 0);
  CHECK(balance.can_admit_writes());
}

TEST_CASE("writes whose size is not measured yet delay further writes, and cause no eviction") {
  SizeBalance balance;
  set_ranges(balance, kLruLimit, {sized_range(3000)});
  balance.record_written_bytes(300);
  CHECK(balance.can_admit_writes());
  balance.record_written_bytes(1);
  CHECK_FALSE(balance.can_admit_writes());
  set_ranges(balance, kLruLimit, {sized_range(3000)}, 301);
  CHECK(balance.own_excess() == 0);
}

TEST_CASE("far above the limit, writes may add half of what is evicted") {
  SizeBalance balance;
  set_ranges(balance, kLruLimit, {sized_range(100'000)});
  CHECK_FALSE(balance.can_admit_writes());
  set_ranges(balance, kLruLimit, {sized_range(99'000)});
  balance.record_written_bytes(499);
  CHECK(balance.can_admit_writes());
  balance.record_written_bytes(1);
  CHECK_FALSE(balance.can_admit_writes());
}

TEST_CASE("a keyspace is full only if no range has a key that the policy may evict") {
  SizeBalance balance;
  const SizeLimit limit{3200, EvictionPolicy::kVolatileTtl};
  set_ranges(balance, limit, {sized_range(3000), sized_range(250, SizeLeader::kPeer, 1)});
  CHECK((!balance.full() && balance.own_excess() == 0));
  set_ranges(balance, limit, {sized_range(3000, SizeLeader::kThisNode, 1), sized_range(250, SizeLeader::kPeer)});
  CHECK((!balance.full() && balance.own_excess() == 50));
  set_ranges(balance, limit, {sized_range(3000), sized_range(250, SizeLeader::kPeer)});
  CHECK((balance.full() && balance.can_admit_writes()));
  balance.record_written_bytes(20);  // It may have been a deletion.
  CHECK_FALSE(balance.can_admit_writes());
}

TEST_CASE("chunks of unfinished writes make a keyspace full only under a volatile policy") {
  SizeBalance balance;
  const EvictionPolicy policy = GENERATE(EvictionPolicy::kAllKeysLru, EvictionPolicy::kVolatileLru);
  SizeBalance::Range pieces = sized_range(4000);
  pieces.size.keys = 0;
  set_ranges(balance, {3200, policy}, {pieces});
  CHECK(balance.full() == is_volatile(policy));
  CHECK(balance.can_admit_writes());  // The next piece runs, although nothing was evicted.
  balance.record_written_bytes(20);
  CHECK_FALSE(balance.can_admit_writes());
}

TEST_CASE("the table of uses keeps its entries when it grows, and the newest ones when it shrinks") {
  constexpr uint64_t kKeys = 40'000;
  KeyUseTable table;
  CHECK(table.bytes() == 0);
  table.reserve(0);
  for (uint64_t key = 0; key < kKeys; ++key) {
    table.set_time(key / 1000 * kSecond);
    table.record_access(numbered_hash(key));
  }
  const auto known = [&](uint64_t first, uint64_t end) {
    uint64_t right = 0;
    for (uint64_t key = first; key < end; ++key) {
      const auto use = table.find(numbered_hash(key));
      right += use && use->idle_ms == (kKeys / 1000 - 1 - key / 1000) * 1000 ? 1 : 0;
    }
    return right;
  };
  const uint64_t before = known(0, kKeys);
  CHECK(before > kKeys * 99 / 100);
  table.reserve(200'000);
  CHECK(table.bytes() == size_t{8} << 20U);
  CHECK(known(0, kKeys) == before);
  table.set_bytes_max(100'000);
  table.reserve(200'000);
  CHECK(table.bytes() == size_t{64} << 10U);
  CHECK(known(kKeys - 2000, kKeys) > 1980);
  CHECK(known(0, 2000) == 0);
}

TEST_CASE("the counter of uses rises as in Redis, and falls by one each idle minute") {
  KeyUseTable table;
  table.reserve(0);
  const auto frequency = [&] { return int{table.find(7).value_or(KeyUse()).frequency}; };
  table.record_access(7);
  CHECK(frequency() == 5);
  for (int i = 0; i < 1000; ++i) table.record_access(7);
  const int counted = frequency();
  CHECK((counted >= 14 && counted <= 24));  // Redis gives about 18.
  table.set_time(185 * kSecond);
  CHECK(frequency() == counted - 3);
}

TEST_CASE("each eviction policy ranks its preferred victim highest") {
  using enum EvictionPolicy;
  CHECK(eviction_rank(kAllKeysLru, {2000, 200}, 0, 0) > eviction_rank(kAllKeysLru, {1000, 5}, 0, 9));
  CHECK(eviction_rank(kVolatileLfu, {0, 5}, 1, 0) > eviction_rank(kVolatileLfu, {90'000, 6}, 1, 9));
  CHECK(eviction_rank(kAllKeysLfu, {20, 5}, 0, 0) > eviction_rank(kAllKeysLfu, {10, 5}, 0, 9));
  CHECK(eviction_rank(kVolatileTtl, {}, 1000, 0) > eviction_rank(kVolatileTtl, {}, 1001, 9));
  std::vector<Victim> sample;
  for (uint64_t rank = 0; rank < 17; ++rank) sample.push_back({rank * 5 % 17, {}, {}});
  keep_best_victims(sample);
  REQUIRE(sample.size() == 5);
  CHECK((sample.front().rank == 12 && sample.back().rank == 16));
}

TEST_CASE("a run of frequently used keys loses none while colder keys exist elsewhere") {
  constexpr uint64_t kKeys = 20'000;
  const uint64_t good_keys = GENERATE(1000U, 15'000U);
  const std::array ranges{VictimWalk::Range{{1}, kKeys}};
  VictimWalk walk;
  uint64_t next = 0, victims = 0;
  for (uint64_t rows = 0; rows < 2 * kKeys;) {
    if (const auto page = walk.plan_next_page(ranges, 1)) {
      std::vector<Victim> keys;
      for (; keys.size() < page->rows_max && next < kKeys; ++next, ++rows)
        keys.push_back({numbered_hash(next) % 1000 + (next < good_keys ? 1 : 5000), {1}, {}});
      const uint64_t passed = keys.size();
      next %= kKeys;
      walk.add_page_to_sample(std::move(keys), passed, next == 0 ? "" : "more");
    } else if (!walk.is_surveyed()) {
      walk.finish_sample_as_survey_only();
    } else {
      const auto chosen =
          walk.take_keys_in_coldest_fraction(kEvictableFraction, [](auto& /*landmark*/) { return true; });
      CHECK(std::ranges::all_of(chosen, [](const Victim& victim) { return victim.rank >= 5000; }));
      victims += chosen.size();
    }
  }
  CHECK(victims > kKeys / 10);
}

TEST_CASE("a node with only hot keys leaves the eviction to nodes with colder ones") {
  const NodeRanks good{1000, {40, 30, 20, 10}}, bad{1000, {900, 800, 700, 600}};
  SizeBalance balance;
  for (const bool is_good : {true, false}) {
    balance.set_cold_fractions(cold_key_fractions(is_good ? good : bad, std::array{is_good ? bad : good}));
    set_ranges(balance, kLruLimit, {sized_range(2000), sized_range(2000, SizeLeader::kPeer)});
    CHECK(balance.own_excess() == (is_good ? 0 : 800));
  }
  const SizeBalance::ColdFractions alike = cold_key_fractions(bad, std::array{bad, bad});
  CHECK((alike.own > 0 && alike.own == alike.of_peers));
  const EvictionRanksFrame told{{3}, 2, bad};
  const std::string frame = told.encode();
  CHECK(EvictionRanksFrame::decode(frame).value_or(EvictionRanksFrame()).node == bad);
  for (size_t size = 0; size < frame.size(); ++size) CHECK_FALSE(EvictionRanksFrame::decode(frame.substr(0, size)));
}

TEST_CASE("the list of expiring keys follows writes and deletions, and gives up at its bound") {
  ExpiringKeys keys(1000);
  keys.mark_filled();
  const auto put = [&](const std::string& key, uint64_t expire_ms) {
    storage::WriteBatch batch;
    std::string row;
    append_meta_header(row, Encoding::kString, expire_ms);
    batch.put(meta_key_of({}, key), row);
    keys.update_from_applied_writes(batch.bytes());
  };
  for (const char* key : {"kept", "persisted", "deleted"}) put(key, 7);
  put("kept", 9);
  put("persisted", 0);
  storage::WriteBatch batch;
  batch.remove(meta_key_of({}, "deleted"));
  keys.update_from_applied_writes(batch.bytes());
  CHECK(keys.page_after("", 10) == ExpiringKeys::Page{{meta_key_of({}, "kept"), 9}});
  batch.clear_all();
  keys.update_from_applied_writes(batch.bytes());
  CHECK((keys.size() == 0 && keys.is_complete()));
  for (int key = 0; key < 20; ++key) put(std::to_string(key), 7);
  CHECK((keys.size() == 0 && !keys.is_complete()));
}

TEST_CASE("a size limit, its changes and the sizes of ranges round-trip through their encodings") {
  KeyspaceRecord record{.strategy = {}};
  const std::string without = record.encode();
  record.limit = {1U << 30U, EvictionPolicy::kVolatileTtl};
  CHECK(KeyspaceRecord::decode(record.encode()) == record);
  std::string unknown_policy = record.encode();
  ++unknown_policy.back();
  CHECK_FALSE(KeyspaceRecord::decode(unknown_policy));
  CHECK(without.size() == 3);
  for (const SizeLimitChange change : {SizeLimitChange{0}, SizeLimitChange{.policy = EvictionPolicy::kAllKeysLfu}}) {
    const auto read = SizeLimitChange::decode(change.encode());
    CHECK((read && read->applied_to(record.limit) == change.applied_to(record.limit)));
  }
  const RangeSizesFrame sizes{{3}, {{{9}, {2, 5000, 40, 7, true}}}};
  const std::string frame = sizes.encode();
  CHECK(RangeSizesFrame::decode(frame).value_or(RangeSizesFrame()).ranges == sizes.ranges);
  for (size_t size = 0; size < frame.size(); ++size) CHECK_FALSE(RangeSizesFrame::decode(frame.substr(0, size)));
}

}  // namespace
}  // namespace cairn::server
