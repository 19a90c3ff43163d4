// Small collections that are stored in one row. They are compared with the same collections stored as many rows.
#include <fmt/format.h>

#include <catch2/catch.hpp>
#include <set>

#include "test/support/old_rows.h"
#include "test/support/session_harness.h"

namespace cairn::server::packed_collections_test {
namespace {

using Words = std::vector<std::string>;
using std::to_string;
using test::request;
using test::SessionHarness;

std::multiset<std::string> lines_of(std::string_view reply) {
  std::multiset<std::string> lines;
  for (size_t end = 0; (end = reply.find("\r\n")) != std::string_view::npos; reply.remove_prefix(end + 2))
    lines.emplace(reply.substr(0, end));
  return lines;
}

Words draw_command(Random& random) {
  const auto number = [&] { return to_string(static_cast<int64_t>(random.below(40)) - 12); };
  const auto member = [&] { return random.chance(0.9) ? number() : std::string(20 * random.below(3), '-'); };
  const auto set = [&] { return "{k}s" + to_string(random.below(3)); };
  const auto sorted = [&] { return "{k}z" + to_string(random.below(3)); };
  switch (random.below(30)) {
    case 0: return {"SREM", set(), member(), member()};
    case 1: return {"SMOVE", set(), set(), member()};
    case 2: return {"SMISMEMBER", set(), member(), member()};
    case 3: return {"SINTERSTORE", set(), set(), set()};
    case 4: return {"SUNIONSTORE", set(), set(), set()};
    case 5: return {"SDIFF", set(), set()};
    case 6: return {"SSCAN", set(), "0", "MATCH", "*1*", "COUNT", "1000"};
    case 7: return {"SMEMBERS", set()};
    case 8: return {"ZREM", sorted(), member(), member()};
    case 9: return {"ZINCRBY", sorted(), number(), member()};
    case 10: return {"ZRANK", sorted(), member()};
    case 11: return {"ZREMRANGEBYRANK", sorted(), number(), number()};
    case 12: return {"ZPOPMAX", sorted(), to_string(random.below(6))};
    case 13: return {"ZREVRANGEBYSCORE", sorted(), number(), "(" + number(), "LIMIT", "1", number()};
    case 14: return {"ZUNIONSTORE", sorted(), "2", sorted(), set(), "AGGREGATE", "MAX"};
    case 15: return {"ZINTER", "2", set(), set(), "WEIGHTS", "2", "3", "WITHSCORES"};
    case 16: return {"ZRANGE", sorted(), "0", "-1", "WITHSCORES"};
    case 17: return {"OBJECT", "ENCODING", random.chance(0.5) ? set() : sorted()};
    default: break;
  }
  if (random.chance(0.5)) return {"SADD", set(), member(), member(), member()};
  return {"ZADD", sorted(), "CH", number(), member(), number(), member(), number(), member()};
}

// The file has {k}s0 and {k}z0 with the numbers below 200 and a TTL of 100, {k}s1 and {k}z1 with a few members, and the
// hash {k}h with a value of 65 bytes.
const std::string kUnpackedFile = "small-collections-as-rows";

TEST_CASE("packed sets and sorted sets answer as rows do, across the size limit and from an older form") {
  SessionHarness packed, rows;
  packed.sink.rows.packed_bytes_max = GENERATE(40U, 200U, 4096U);
  rows.sink.rows.packed_bytes_max = 0;
  test::load_old_rows(packed, kUnpackedFile);
  test::load_old_rows(rows, kUnpackedFile);
  packed.sink.rows.cold = true;
  SeededRandom random(packed.sink.rows.packed_bytes_max);
  for (int step = 0; step < 4000; ++step) {
    packed.sink.rows.cool();
    const Words command = draw_command(random);
    const std::string ours = packed(command), theirs = rows(command);
    INFO(step << ": " << request(command));
    if (command[0] == "SMEMBERS" || command[0] == "SSCAN") {
      REQUIRE(lines_of(ours) == lines_of(theirs));
    } else {
      REQUIRE(ours == theirs);
    }
  }
  packed({"DEL", "{k}s0", "{k}s1", "{k}s2", "{k}z0", "{k}z1", "{k}z2", "{k}h"});
  CHECK(rows_of(packed) == 0);
}

TEST_CASE("a small set that is stored as rows is packed by its next change, and keeps its expiry") {
  const std::string type = GENERATE("S", "Z"), key = type == "S" ? "{k}s0" : "{k}z0";
  SessionHarness h;
  test::load_old_rows(h, kUnpackedFile);
  h({"DEL", type == "S" ? "{k}z0" : "{k}s0", "{k}s1", "{k}z1", "{k}h"});
  CHECK(h({type + "CARD", key}) == ":200\r\n");
  CHECK(rows_of(h) > 200);
  h.sink.rows.cold = true;
  CHECK(h({type + "REM", key, "7"}) == ":1\r\n");
  CHECK(rows_of(h) == 1);
  CHECK(h({type + "REM", key, "7", "8"}) == ":1\r\n");
  CHECK(h({type + "CARD", key}) == ":198\r\n");
  CHECK(h({"TTL", key}) == ":100\r\n");
}

TEST_CASE("a packed set holds 512 members or 4096 bytes") {
  SessionHarness h;
  for (int i = 0; i < 512; ++i) h({"SADD", "many", to_string(i)});
  h({"SADD", "long", std::string(4094, 'x')});
  CHECK(rows_of(h) == 2);
  h({"SADD", "long", ""});
  CHECK(rows_of(h) == 2 + 2 * 2);
  h({"SADD", "many", "512"});
  CHECK(rows_of(h) == 2 + 2 * 2 + 2 * 513);
}

TEST_CASE("packed collections are scanned in the order of Redis") {
  SessionHarness h;
  h({"SADD", "s", "10", "-2", "9", "-10", "0"});
  CHECK(h({"SSCAN", "s", "0", "COUNT", "1"}) == "*2\r\n$1\r\n0\r\n" + request({"-10", "-2", "0", "9", "10"}));
  h({"ZADD", "z", "2", "a", "1", "c", "1", "b"});
  CHECK(h({"ZSCAN", "z", "0"}) == "*2\r\n$1\r\n0\r\n" + request({"b", "1", "c", "1", "a", "2"}));
}

TEST_CASE("a packed set has the documented bytes, and a truncated one is refused") {
  using namespace std::string_literals;
  SessionHarness h;
  h({"SADD", "s", "yz", "x"});
  const auto [key, row] = *h.sink.rows.rows().begin();
  CHECK(row == "\7\0"s + std::string(8, '\0') + "\2\0\0\0\0\0\0\0"s + "\3\0"s + "\1\0\3\0xyz"s);
  for (size_t size = 0; size < row.size(); ++size) {
    h.sink.rows.put(key, row.substr(0, size));
    CHECK(h({"SADD", "s", "a"}).starts_with("-ERR the stored row"));
  }
}

TEST_CASE("a queue with one large job is one row, and a capped list keeps no trimmed elements") {
  SessionHarness h;
  h({"LPUSH", "l", std::string(3000, 'j')});
  CHECK(rows_of(h) == 1);
  h({"RPOP", "l"});
  for (int i = 0; i < 300; ++i) {
    h({"LPUSH", "l", fmt::format("{:300}", i)});
    h({"LTRIM", "l", "0", "9"});
    REQUIRE(rows_of(h) <= 11);
  }
  CHECK(h({"LINDEX", "l", "-1"}) == test::bulk(fmt::format("{:300}", 290)));
}

TEST_CASE("DUMP, on which the digests of backups rest, gives the same bytes for packed members as for rows") {
  SessionHarness packed, rows;
  rows.sink.rows.packed_bytes_max = 0;
  for (int i = 0; i < 100; ++i) {
    for (const Words& add : {Words{"SADD", "s", to_string(i)}, Words{"ZADD", "z", to_string(i % 7), to_string(i)}}) {
      REQUIRE(packed(add) == rows(add));
      REQUIRE(packed({"DUMP", add[1]}) == rows({"DUMP", add[1]}));
    }
  }
  CHECK(rows_of(packed) == 2);
  CHECK(rows_of(rows) > 200);
}

TEST_CASE("a small hash with a long value is one row, and is also read from the rows of an older form") {
  SessionHarness older, present;
  test::load_old_rows(older, kUnpackedFile);
  present({"HSET", "{k}h", "f", std::string(65, 'x')});
  for (int i = 0; i < 40; ++i) present({"HSET", "bytes", to_string(i), std::string(64, 'x')});
  CHECK(rows_of(present) == 2);
  CHECK(older({"HGETALL", "{k}h"}) == present({"HGETALL", "{k}h"}));
}

}  // namespace
}  // namespace cairn::server::packed_collections_test
