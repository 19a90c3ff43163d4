// The differences between the settings `redis-version 7.0` and `7.4`. The expected replies are those of Redis 7.0.15
// and 7.4.7.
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

struct BothVersions {
  BothVersions() {
    earlier.sink.is_whole = later.sink.is_whole = true;
    later.sink.shared.server.set_redis_version(RedisVersion::k74);
  }
  void run(const std::string& line) {
    run_line(earlier, line);
    run_line(later, line);
  }
  void check(const std::string& line, const std::string& in_7_0, const std::string& in_7_4) {
    INFO(line);
    CHECK(run_line(earlier, line) == in_7_0);
    CHECK(run_line(later, line) == in_7_4);
  }
  SessionHarness earlier, later;
};

TEST_CASE("HELLO, INFO and scripts report the version of the setting") {
  BothVersions both;
  for (const auto& [h, release, number] :
       {std::tuple(&both.earlier, "7.0.15", 0x07000F), std::tuple(&both.later, "7.4.7", 0x070407)}) {
    const std::string field = fmt::format("redis_version:{}\r\n", release);
    CHECK(run_line(*h, "HELLO").contains(bulk("version") + bulk(release)));
    CHECK(run_line(*h, "INFO server").contains(field));
    CHECK((*h)({"EVAL", "return redis.call('INFO', 'server')", "0"}).contains(field));
    CHECK((*h)({"EVAL", "return {redis.REDIS_VERSION, redis.REDIS_VERSION_NUM}", "0"}) ==
          fmt::format("*2\r\n{}:{}\r\n", bulk(release), number));
  }
}

TEST_CASE("redis-version takes two values, and 7.4 needs the cluster level") {
  SessionHarness h;
  CHECK(run_line(h, "CONFIG SET redis-version 8.0").contains("must be one of the following: 7.0, 7.4"));
  h.sink.cluster_level = kRedisVersionLevel - 1;
  CHECK(run_line(h, "CONFIG SET redis-version 7.4").starts_with("-ERR"));
  CHECK(run_line(h, "CONFIG SET redis-version 7.0") == "+OK\r\n");
  CHECK(h.sink.peers.value(ClusterWideValues::Name::kRedisVersion).empty());
  h.sink.cluster_level = kRedisVersionLevel;
  CHECK(run_line(h, "CONFIG SET redis-version 7.4 notify-keyspace-events Eg") == "+OK\r\n");
  CHECK(h.sink.peers.value(ClusterWideValues::Name::kRedisVersion) == "7.4");
  CHECK(h.sink.peers.value(ClusterWideValues::Name::kEventClasses) == "gE");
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
    CHECK(DoubleText(number, RedisVersion::k74).view() == text);
  CHECK(DoubleText(19.99, RedisVersion::k70).view() == "19.989999999999998");
  SeededRandom random(1);
  for (int i = 0; i < 20'000; ++i) {
    const double number = i % 2 == 0
                              ? std::bit_cast<double>(random.next())
                              : static_cast<double>(random.next() >> random.below(64)) / std::pow(10, random.below(24));
    if (std::isnan(number)) continue;
    REQUIRE(std::strtod(std::string(DoubleText(number, RedisVersion::k74).view()).c_str(), nullptr) == number);
  }
}

TEST_CASE("scores and the numbers of scripts follow the version") {
  BothVersions both;
  both.run("ZADD z 19.99 m");
  const std::string all_digits = bulk("19.989999999999998"), shortest = bulk("19.99");
  both.check("ZSCORE z m", all_digits, shortest);
  both.check("ZSCAN z 0", "*2\r\n$1\r\n0\r\n*2\r\n$1\r\nm\r\n" + all_digits,
             "*2\r\n$1\r\n0\r\n*2\r\n$1\r\nm\r\n" + shortest);
  both.check("EVAL return(redis.call('ECHO',19.99)) 0", all_digits, shortest);
  both.check("EVAL return{double=19.99} 0", all_digits, shortest);
}

TEST_CASE("Redis 7.4 checks more arguments, and lets scripts call WAIT") {
  BothVersions both;
  for (const char* line : {"RPUSH l a", "SET s abc", "XADD x 5 f v", "XADD x 6 f v", "XDEL x 6", "XGROUP CREATE x g 0"})
    both.run(line);
  const std::string syntax = "-ERR syntax error\r\n", no_integer = fmt::format("-{}\r\n", kNotAnInteger);
  both.check("BITCOUNT none 0", ":0\r\n", syntax);
  both.check("BITCOUNT s -1 -2 WORD", ":0\r\n", syntax);
  both.check("BITCOUNT l x y", fmt::format("-{}\r\n", kWrongType), no_integer);
  both.check("BITPOS none 0 x", ":0\r\n", no_integer);
  both.check("XSETID x 5", "+OK\r\n",
             "-ERR The ID specified in XSETID is smaller than current max_deleted_entry_id\r\n");
  both.run("XAUTOCLAIM x g idle 0 0");
  both.check("XGROUP CREATECONSUMER x g idle", ":1\r\n", ":0\r\n");
  const std::string forbidden = "-ERR This Redis command is not allowed from script\r\n";
  both.check("EVAL return(redis.pcall('WAIT',1,0)) 0", forbidden, ":0\r\n");
  both.check("EVAL return(redis.pcall('WAITAOF',0,1,0)) 0", forbidden, "*2\r\n:0\r\n:0\r\n");
  both.check("EVAL return(redis.pcall('WAIT','x',0)) 0", forbidden, no_integer);
}

TEST_CASE("Redis 7.4 has listpacks for small lists and sets, and for hashes with expiring fields") {
  BothVersions both;
  for (const char* line : {"RPUSH l a", "SADD s a", "HSET h f v", "HEXPIRE h 100 FIELDS 1 f"}) both.run(line);
  both.check("OBJECT ENCODING l", bulk("quicklist"), bulk("listpack"));
  both.check("OBJECT ENCODING s", bulk("hashtable"), bulk("listpack"));
  both.check("OBJECT ENCODING h", bulk("listpack"), bulk("listpackex"));
  both.run("RPUSH l " + std::string(8192, 'x'));
  both.run("SADD s " + std::string(65, 'x'));
  both.check("OBJECT ENCODING l", bulk("quicklist"), bulk("quicklist"));
  both.check("OBJECT ENCODING s", bulk("hashtable"), bulk("hashtable"));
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
