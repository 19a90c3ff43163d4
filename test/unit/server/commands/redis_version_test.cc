// Replies in which Redis 7.4 differs from 7.0. The differential tests may run against 7.0, and then allow for them. The
// expected replies are those of Redis 7.4.7.
#include <fmt/format.h>

#include <bit>
#include <catch2/catch.hpp>
#include <cmath>

#include "server/resp/double_text.h"
#include "test/support/command_lines.h"

namespace cairn::server {
namespace {

using test::bulk;
using test::run_line;
using test::SessionHarness;

struct Whole : SessionHarness {
  Whole() { sink.is_whole = true; }
  void run(const std::string& line) { run_line(*this, line); }
  void check(const std::string& line, const std::string& reply) {
    INFO(line);
    CHECK(run_line(*this, line) == reply);
  }
};

TEST_CASE("HELLO, INFO and scripts report Redis 7.4") {
  Whole h;
  const std::string field = "redis_version:7.4.7\r\n";
  CHECK(run_line(h, "HELLO").contains(bulk("version") + bulk("7.4.7")));
  CHECK(run_line(h, "INFO server").contains(field));
  CHECK(h({"EVAL", "return redis.call('INFO', 'server')", "0"}).contains(field));
  h.check("EVAL return{redis.REDIS_VERSION,redis.REDIS_VERSION_NUM} 0",
          fmt::format("*2\r\n{}:{}\r\n", bulk("7.4.7"), 0x070407));
}

TEST_CASE("redis-version can be set only to 7.4, and a refusal changes no other parameter") {
  Whole h;
  CHECK(run_line(h, "CONFIG SET notify-keyspace-events Eg redis-version 7.0").contains("Redis 7.0 was removed"));
  CHECK(h.sink.peers.value(ClusterWideValues::Name::kEventClasses).empty());
  h.check("CONFIG SET redis-version 7.4 notify-keyspace-events Eg", "+OK\r\n");
  CHECK(h.sink.peers.value(ClusterWideValues::Name::kEventClasses) == "gE");
  h.check("CONFIG GET redis-version", test::request({"redis-version", "7.4"}));
}

TEST_CASE("Redis 7.4 prints a double with the fewest digits") {
  for (const auto& [number, text] :
       std::initializer_list<std::pair<double, std::string_view>>{{0, "0"},
                                                                  {-0.0, "-0"},
                                                                  {19.99, "19.99"},
                                                                  {-0.1, "-0.1"},
                                                                  {0.30000000000000004, "0.30000000000000004"},
                                                                  {1e17, "100000000000000000"},
                                                                  {4.6e18, "4600000000000000000"},
                                                                  {4.7e18, "4.7e+18"},
                                                                  {0x1p63, "9223372036854776000"},
                                                                  {1.2345678901234569e23, "123456789012345690000000"},
                                                                  {1.2345678901234568e25, "1.2345678901234568e+25"},
                                                                  {1e-6, "0.000001"},
                                                                  {1e-7, "1e-7"},
                                                                  {0.0012345678901234, "0.0012345678901234"},
                                                                  {1.23456789e-4, "1.23456789e-4"},
                                                                  {1234.5678901234, "1234.5678901234"},
                                                                  {12345.678901234567, "1.2345678901234567e+4"},
                                                                  {5e-324, "5e-324"},
                                                                  {-1.7976931348623157e308, "-1.7976931348623157e+308"},
                                                                  {-INFINITY, "-inf"}})
    CHECK(DoubleText(number).view() == text);
  SeededRandom random(1);
  for (int i = 0; i < 20'000; ++i) {
    const double number = i % 2 == 0
                              ? std::bit_cast<double>(random.next())
                              : static_cast<double>(random.next() >> random.below(64)) / std::pow(10, random.below(24));
    if (std::isnan(number)) continue;
    REQUIRE(std::strtod(std::string(DoubleText(number).view()).c_str(), nullptr) == number);
  }
}

TEST_CASE("scores and the numbers of scripts have the fewest digits") {
  Whole h;
  h.run("ZADD z 19.99 m");
  h.check("ZSCORE z m", bulk("19.99"));
  h.check("ZSCAN z 0", "*2\r\n$1\r\n0\r\n" + test::request({"m", "19.99"}));
  h.check("EVAL return(redis.call('ECHO',19.99)) 0", bulk("19.99"));
  h.check("EVAL return{double=19.99} 0", bulk("19.99"));
}

TEST_CASE("Redis 7.4 checks more arguments, and lets scripts call WAIT") {
  Whole h;
  for (const char* line : {"RPUSH l a", "SET s abc", "XADD x 5 f v", "XADD x 6 f v", "XDEL x 6", "XGROUP CREATE x g 0"})
    h.run(line);
  const std::string syntax = "-ERR syntax error\r\n", no_integer = fmt::format("-{}\r\n", kNotAnInteger);
  h.check("BITCOUNT none 0", syntax);
  h.check("BITCOUNT s -1 -2 WORD", syntax);
  h.check("BITCOUNT l x y", no_integer);
  h.check("BITPOS none 0 x", no_integer);
  h.check("XSETID x 5", "-ERR The ID specified in XSETID is smaller than current max_deleted_entry_id\r\n");
  h.run("XAUTOCLAIM x g idle 0 0");
  h.check("XGROUP CREATECONSUMER x g idle", ":0\r\n");
  h.check("EVAL return(redis.pcall('WAIT',1,0)) 0", ":0\r\n");
  h.check("EVAL return(redis.pcall('WAITAOF',0,1,0)) 0", "*2\r\n:0\r\n:0\r\n");
  h.check("EVAL return(redis.pcall('WAIT','x',0)) 0", no_integer);
  for (const char* name : {"WAIT", "BLPOP", "BZPOPMIN"}) {
    const std::string info = h({"COMMAND", "INFO", name});
    CHECK((info.contains("+blocking") && !info.contains("noscript")));
  }
}

TEST_CASE("Redis 7.4 has listpacks for small lists and sets, and for hashes with expiring fields") {
  Whole h;
  for (const char* line : {"RPUSH l a", "SADD s a", "HSET h f v", "HEXPIRE h 100 FIELDS 1 f"}) h.run(line);
  h.check("OBJECT ENCODING l", bulk("listpack"));
  h.check("OBJECT ENCODING s", bulk("listpack"));
  h.check("OBJECT ENCODING h", bulk("listpackex"));
  h.run("RPUSH l " + std::string(8192, 'x'));
  h.run("SADD s " + std::string(65, 'x'));
  h.check("OBJECT ENCODING l", bulk("quicklist"));
  h.check("OBJECT ENCODING s", bulk("hashtable"));
}

TEST_CASE("an entry of ACL LOG keeps its id and its first time while it counts further denials") {
  DenialLog log;
  log.add({"key", "toplevel", "a", "u", "", kSecond});
  log.add({"key", "toplevel", "b", "u", "", 2 * kSecond});
  log.add({"key", "toplevel", "a", "u", "", 3 * kSecond});
  const DenialLog::Entry& newest = log.entries().front();
  CHECK(std::tuple(newest.id, newest.count, newest.first_at, newest.at) == std::tuple(0U, 2U, kSecond, 3 * kSecond));
  CHECK(log.entries().back().id == 1);
}

}  // namespace
}  // namespace cairn::server
