// The commands and options of Redis 8 and Valkey 9. test/process/commands/run_later_servers.py compares them with those
// servers.
#include <catch2/catch.hpp>

#include "test/support/command_lines.h"
#include "test/support/replies.h"

namespace cairn::server {
namespace {

using test::run_line;
using test::SessionHarness;

TEST_CASE("SET, DELEX and DELIFEQ compare a value or its digest") {
  SessionHarness h;
  h.sink.rows.cold = true;
  h.sink.rows.whole_max = GENERATE(1U, 100U);
  CHECK(run_line(h, "SET k abc IFEQ abc") == kNil);
  CHECK(run_line(h, "SET k abc IFNE abc") == kOk);
  CHECK(run_line(h, "DIGEST k") == test::bulk("78af5f94892f3950"));
  CHECK(run_line(h, "SET k new IFDNE 78AF5F94892F3950 GET") == test::bulk("abc"));
  CHECK(run_line(h, "SET k new IFDEQ 78af GET") == "-ERR must be exactly 16 hexadecimal characters\r\n");
  CHECK(run_line(h, "SET k new IFEQ abc NX") == kSyntax);
  CHECK(run_line(h, "SET k new IFDEQ 78af5f94892f3950 EX 9") == kOk);
  CHECK(run_line(h, "DELIFEQ k old") == ":0\r\n");
  CHECK(run_line(h, "DELEX k IFNE new") == ":0\r\n");
  CHECK(run_line(h, "DELIFEQ k new") == ":1\r\n");
  run_line(h, "RPUSH k a");
  CHECK(run_line(h, "SET k b IFNE a").starts_with("-WRONGTYPE"));
  CHECK(run_line(h, "DELEX k") == ":1\r\n");
  CHECK(rows_of(h) == 0);
}

TEST_CASE("MSETEX sets all keys or none, and only every second word is a key") {
  SessionHarness h;
  h.sink.rows.cold = true;
  CHECK(run_line(h, "MSETEX 2 a 1 b 2").starts_with("-CROSSSLOT"));
  CHECK(run_line(h, "MSETEX 2 {t}a 1 {t}b 2 NX EX 9") == ":1\r\n");
  CHECK(run_line(h, "MSETEX 2 {t}a 3 {t}c 4 XX") == ":0\r\n");
  CHECK(run_line(h, "MSETEX 2 {t}b 5 {t}c 6 KEEPTTL") == ":1\r\n");
  CHECK(run_line(h, "MGET {t}a {t}b {t}c") == test::request({"1", "5", "6"}));
  CHECK(run_line(h, "TTL {t}b") == ":9\r\n");
  CHECK(run_line(h, "MSETEX 2 {t}a 1 {t}b") == "-ERR wrong number of key-value pairs\r\n");
}

TEST_CASE("BITOP DIFF, DIFF1, ANDOR and ONE give the expected bits") {
  SessionHarness h;
  h.sink.is_whole = true;
  h({"MSET", "x", "\x0f", "y", "\x33\x01", "z", "\x15"});
  for (const auto& [operation, result] : {std::pair<std::string, std::string>{"DIFF", {"\x08\0", 2}},
                                          {"DIFF1", "\x30\x01"},
                                          {"ANDOR", {"\x07\0", 2}},
                                          {"ONE", "\x28\x01"}}) {
    CHECK(run_line(h, "BITOP " + operation + " result x y z") == ":2\r\n");
    CHECK(run_line(h, "GET result") == test::bulk(result));
  }
}

TEST_CASE("ranks come with scores, and scans without values") {
  SessionHarness h;
  for (const char* line : {"ZADD z 1.5 a", "HSET h f v"}) run_line(h, line);
  CHECK(run_line(h, "ZREVRANK z a WITHSCORE") == "*2\r\n:0\r\n" + test::bulk("1.5"));
  CHECK(run_line(h, "ZSCAN z 0 NOSCORES") == "*2\r\n" + test::bulk("0") + test::request({"a"}));
  CHECK(run_line(h, "HSCAN h 0 NOVALUES COUNT 5") == "*2\r\n" + test::bulk("0") + test::request({"f"}));
}

TEST_CASE("HSETEX with NX or XX depends on whether the key exists") {
  SessionHarness h;
  CHECK(run_line(h, "HSETEX h XX FIELDS 1 a 1") == ":0\r\n");
  CHECK(rows_of(h) == 0);
  CHECK(run_line(h, "HSETEX h NX EX 9 FIELDS 1 a 1") == ":1\r\n");
  CHECK(run_line(h, "HSETEX h NX FIELDS 1 b 2") == ":0\r\n");
  CHECK(run_line(h, "HSETEX h XX FXX FIELDS 1 b 2") == ":0\r\n");
  CHECK(run_line(h, "HSETEX h XX FNX FIELDS 1 b 2") == ":1\r\n");
  CHECK(run_line(h, "HSETEX h NX XX FIELDS 1 b 2") == kSyntax);
}

TEST_CASE("collections that are compact in Redis scan in one ordered page, even if they are not packed") {
  SessionHarness h;
  std::vector<std::string> integers, scored;
  for (int64_t i = -256; i < 256; ++i) h({"SADD", "set", integers.emplace_back(std::to_string(i * 1'000'000'007))});
  for (int i = 0; i < 128; ++i) {
    const std::string member = std::to_string(100 + i) + std::string(61, 'x'), score = std::to_string(i / 2 - 9);
    h({"ZADD", "zset", score, member});
    scored.insert(scored.end(), {member, score});
  }
  REQUIRE(rows_of(h) > 512 + 128);
  CHECK(run_line(h, "SSCAN set 0 COUNT 1") == "*2\r\n" + test::bulk("0") + test::request(integers));
  CHECK(run_line(h, "ZSCAN zset 0 COUNT 1") == "*2\r\n" + test::bulk("0") + test::request(scored));
}

}  // namespace
}  // namespace cairn::server
