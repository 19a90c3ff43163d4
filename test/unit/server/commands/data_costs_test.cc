// Commands that take a shorter way on large values answer as on the plain way, and their work stays in proportion.
#include <fmt/format.h>

#include <catch2/catch.hpp>
#include <set>

#include "test/support/command_lines.h"

namespace cairn::server {
namespace {

using test::run_line;
using test::SessionHarness;

// The members are numbers of five digits, and each is its own score.
std::vector<std::string> fill_numbers(SessionHarness& h, const std::string& add, const std::string& key, size_t first,
                                      size_t count) {
  std::vector<std::string> words{add, key}, members;
  for (size_t i = first; i < first + count; ++i)
    words.insert(words.end(), add == "ZADD" ? 2 : 1, members.emplace_back(std::to_string(10'000 + i)));
  h(words);
  return members;
}

TEST_CASE("set algebra over many keys follows a model") {
  SessionHarness h;
  h.sink.is_whole = true;
  h.sink.rows.cold = GENERATE(false, true);
  SeededRandom random(4);
  const auto first = fill_numbers(h, "SADD", "first", 0, 300);
  std::set<std::string> all(first.begin(), first.end()), only_first = all;
  std::string keys = " first none";
  for (int key = 0; key < 60; ++key) {
    const size_t start = key == 0 ? 280 : random.below(key % 2 == 0 ? 300 : 5000);
    const size_t count = key == 0 ? 3000 : start > 300 ? random.between(1, 400) : random.between(1, 5);
    keys += fmt::format(" k{}", key);
    for (const std::string& member : fill_numbers(h, "SADD", fmt::format("k{}", key), start, count)) {
      all.insert(member);
      only_first.erase(member);
    }
  }
  for (const auto& [command, members] : {std::pair{"SUNIONSTORE", all}, {"SDIFFSTORE", only_first}}) {
    h.sink.rows.cool();
    run_line(h, std::string(command) + " result" + keys);
    CHECK(!members.empty());
    CHECK(run_line(h, "SORT result") == test::request({members.begin(), members.end()}));
  }
  run_line(h, "ZUNIONSTORE result 3 first k0 first WEIGHTS 1 10 100");
  CHECK(run_line(h, "ZMSCORE result 10000 10290 10300") == test::request({"101", "111", "10"}));
}

TEST_CASE("removing the middle of a large sorted set costs only what remains, and keeps the expiry") {
  SessionHarness h;
  const auto members = fill_numbers(h, "ZADD", "z", 0, 20'000);
  run_line(h, "EXPIRE z 100");
  h.sink.rows.cold = GENERATE(false, true);
  const std::string cut = GENERATE("ZREMRANGEBYRANK z 1 -3", "ZREMRANGEBYSCORE z 10001 (29998");
  CHECK(test::work_of(h, cut) < 2000);
  CHECK(run_line(h, "ZRANGE z 0 -1") == test::request({members[0], members[19'998], members[19'999]}));
  CHECK(run_line(h, "TTL z") == ":100\r\n");
  CHECK(run_line(h, "OBJECT ENCODING z") == test::bulk("skiplist"));
  CHECK(rows_of(h) == 1);
}

TEST_CASE("SPOP of a large share gives each member once, and keeps the others") {
  SessionHarness h;
  h.sink.rows.packed_bytes_max = 0;  // The rows of the remaining members are counted below.
  const auto members = fill_numbers(h, "SADD", "s", 0, 1000);
  run_line(h, "EXPIRE s 100");
  h.sink.rows.cold = GENERATE(false, true);
  const std::string popped = run_line(h, "SPOP s 500");
  CHECK(popped.starts_with("*500\r\n"));
  for (const std::string& member : members)
    REQUIRE(run_line(h, "SISMEMBER s " + member) == (popped.contains(member) ? ":0\r\n" : ":1\r\n"));
  CHECK(rows_of(h) == 1 + 2 * 500);
  CHECK(run_line(h, "TTL s") == ":100\r\n");
}

TEST_CASE("lexical ranges work when scores rise with the members, and otherwise delete nothing outside the range") {
  SessionHarness h;
  h.sink.rows.cold = true;
  fill_numbers(h, "ZADD", "z", 0, 2000);
  CHECK(run_line(h, "ZRANGEBYLEX z (10700 [10702") == test::request({"10701", "10702"}));
  CHECK(run_line(h, "ZREVRANGEBYLEX z (10700 - LIMIT 1 1") == test::request({"10698"}));
  CHECK(run_line(h, "ZLEXCOUNT z [105 +") == ":1500\r\n");
  CHECK(run_line(h, "ZLEXCOUNT z [2 +") == ":0\r\n");
  run_line(h, "ZADD z 11950.5 0");
  CHECK(run_line(h, "ZREMRANGEBYLEX z [105 +") == ":1500\r\n");
  CHECK(run_line(h, "ZRANGE z -2 -1") == test::request({"10499", "0"}));
}

std::string drawn_bit_command(SeededRandom& random, uint64_t bits) {
  const auto field = [&] { return fmt::format("i{} {}", random.between(1, 64), random.below(bits)); };
  const uint64_t at = random.below(bits), other = random.below(bits);
  switch (random.below(6)) {
    case 0: return fmt::format("BITFIELD k SET {} -5 GET {} INCRBY {} 77", field(), field(), field());
    case 1: return fmt::format("BITFIELD_RO k GET {} GET {}", field(), field());
    case 2: return fmt::format("SETBIT k {} {}", at, other % 2);
    case 3: return fmt::format("SETRANGE k {} abc", at / 8);
    case 4: return fmt::format("BITCOUNT k {} {} BIT", at, other);
    default: return fmt::format("BITPOS k {} {} {} BIT", other % 2, at, other);
  }
}

TEST_CASE("the bits of a string in chunks behave as those of a string in one row") {
  SessionHarness whole, chunked;
  chunked.sink.rows.whole_max = 40;
  chunked.sink.rows.chunk_bytes = GENERATE(3U, 16U);
  chunked.sink.rows.cold = true;
  SeededRandom random(5);
  for (uint64_t step = 0; step < 1500; ++step) {
    const std::string line = drawn_bit_command(random, 100 + step % 300 * 10);
    INFO(line);
    chunked.sink.rows.cool();
    REQUIRE(run_line(chunked, line) == run_line(whole, line));
    const char* look = step % 300 == 299 ? "GETDEL k" : "GET k";
    REQUIRE(run_line(chunked, look) == run_line(whole, look));
  }
}

TEST_CASE("bit commands read and write only their chunks of a long string, also behind its end") {
  SessionHarness h;
  h.sink.rows.whole_max = 4096;
  h.sink.rows.chunk_bytes = 1024;
  h({"SET", "k", std::string(1'000'000, '\0')});
  for (const char* line :
       {"BITFIELD k INCRBY u8 #5 1 SET u16 #400000 9", "SETBIT k 8004000 1", "BITFIELD k SET u8 #1001000 1"}) {
    run_line(h, line);
    CHECK(h.sink.rows.effect_bytes < 3000);
  }
  CHECK(test::work_of(h, "BITCOUNT k 800000 800001") < 10);
  CHECK(run_line(h, "BITCOUNT k") == ":5\r\n");
  CHECK(run_line(h, "BITPOS k 1 6") == ":6400012\r\n");
}

}  // namespace
}  // namespace cairn::server
