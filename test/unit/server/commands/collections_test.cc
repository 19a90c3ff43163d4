// Collections against simple models, with rows in memory and on disk. test/process/commands/run_collections.py
// compares with Redis.
#include <catch2/catch.hpp>
#include <deque>
#include <iterator>
#include <map>
#include <set>
#include <sstream>

#include "server/commands/dump/rdb.h"
#include "test/support/session_harness.h"

namespace cairn::server {
namespace {

using Strings = std::vector<std::string>;
using std::to_string;
using test::request;
using test::SessionHarness;

std::string count_reply(size_t count) { return ":" + to_string(count) + "\r\n"; }

Strings words_of(const std::string& line) {
  std::istringstream in(line);
  return {std::istream_iterator<std::string>(in), {}};
}

TEST_CASE("ranks of a sorted set follow a model while its tree grows and empties") {
  const std::string padding(GENERATE(0u, 300u), 'x');
  SessionHarness h;
  h.sink.rows.cold = true;
  SeededRandom random(1);
  std::set<std::string> model;
  for (int step = 0; step < 500; ++step) {
    h.sink.rows.cool();
    Strings add{"ZADD", "z"};
    for (uint64_t left = 1 + random.below(step < 250 ? 60 : 3); left > 0; --left) {
      add.insert(add.end(), {"0", *model.insert(padding + to_string(random.below(100'000))).first});
    }
    h(add);
    const size_t rank = random.chance(0.2) ? 0 : random.below(model.size()),
                 count = std::min(1 + random.below(step < 250 ? 5 : 90), model.size() - rank);
    const auto first = std::next(model.begin(), static_cast<ptrdiff_t>(rank)),
               end = std::next(first, static_cast<ptrdiff_t>(count));
    REQUIRE(h({"ZRANK", "z", *first}) == count_reply(rank));
    REQUIRE(h({"ZRANGE", "z", to_string(rank), to_string(rank + count - 1)}) == request(Strings(first, end)));
    REQUIRE(h({"ZREVRANGEBYLEX", "z", "[" + *first, "-", "LIMIT", to_string(rank), "5"}) == request({*model.begin()}));
    REQUIRE(h({"ZREMRANGEBYRANK", "z", to_string(rank), to_string(rank + count - 1)}) == count_reply(count));
    model.erase(first, end);
  }
  CHECK(rows_of(h) <= 20 + 4 * model.size());
}

TEST_CASE("RENAME leaves no row behind, at whichever read its source drops out of the cache") {
  SessionHarness h;
  Strings add{"SADD", "{k}0"};
  for (int member = 0; member < 600; ++member) add.push_back("m" + to_string(member));
  h(add);
  const size_t rows = rows_of(h);
  h.sink.rows.cold = true;
  for (size_t reads = 0; reads < 10; ++reads) {
    h.sink.rows.cool();
    h.sink.rows.warm_reads = reads;
    REQUIRE(h({"RENAME", "{k}" + to_string(reads), "{k}" + to_string(reads + 1)}) == "+OK\r\n");
    REQUIRE(rows_of(h) == rows);
  }
}

TEST_CASE("indexes of a list follow a model through edits in its middle") {
  SessionHarness h;
  SeededRandom random(2);
  std::deque<std::string> model;
  for (int step = 0; step < 3000; ++step) {
    h({"LPUSH", "l", model.emplace_front("l" + to_string(step))});
    h({"RPUSH", "l", model.emplace_back("r" + to_string(step))});
    const size_t index = random.below(model.size());
    const auto at = model.begin() + static_cast<ptrdiff_t>(index);
    REQUIRE(h({"LINDEX", "l", to_string(index)}) == test::bulk(*at));
    if (step % 700 == 699) {
      h({"LTRIM", "l", to_string(index), "-1"});
      model.erase(model.begin(), at);
    } else if (step % 3 == 0) {
      h({"LINSERT", "l", "BEFORE", *at, to_string(step)});
      model.insert(at, to_string(step));
    } else {
      h({"LREM", "l", "-1", *at});
      model.erase(at);
    }
  }
  CHECK(h({"LRANGE", "l", "0", "-1"}) == request(Strings(model.begin(), model.end())));
  CHECK(h({"LSET", "l", "4294967296", "x"}) == "-ERR index out of range\r\n");
}

TEST_CASE("random members of a set or sorted set are uniform, also after nine tenths were removed") {
  const std::string type = GENERATE("S", "Z");
  const size_t members = GENERATE(10u, 200u);
  SessionHarness h;
  for (size_t i = 0; i < 10 * members; ++i)
    h(type == "S" ? Strings{"SADD", "k", to_string(i)} : Strings{"ZADD", "k", "1", to_string(i)});
  for (size_t i = members; i < 10 * members; ++i) h({type + "REM", "k", to_string(i * 7 % (10 * members))});
  constexpr double kEach = 200;
  std::map<std::string, double> drawn;
  for (size_t i = 0; i < members * size_t{200}; ++i) ++drawn[h({type + "RANDMEMBER", "k"})];
  double chi_squared = 0;
  for (const auto& [member, times] : drawn) chi_squared += (times - kEach) * (times - kEach) / kEach;
  CHECK(drawn.size() == members);
  CHECK(chi_squared < (members == 10 ? 28 : 267));  // exceeded once in 1000
}

TEST_CASE("hash fields expire to the millisecond, and the key is deleted with its last field") {
  SessionHarness h;
  h.sink.rows.cold = GENERATE(false, true);
  h.sink.rows.whole_max = GENERATE(1u, 1000u);
  h.sink.is_whole = true;
  const auto run = [&](const std::string& line) { return h(words_of(line)); };
  run("HSET h a 10 b 20 c 30 d 40");
  CHECK(run("HPEXPIRE h 1500 FIELDS 5 a b c a none") == "*5\r\n:1\r\n:1\r\n:1\r\n:1\r\n:-2\r\n");
  CHECK(run("HPEXPIRE h 1500 GT FIELDS 2 a d") == "*2\r\n:0\r\n:0\r\n");
  run("HINCRBY h a 1");
  run("HSET h b 21");
  CHECK(run("HGETEX h PX 2500 FIELDS 1 c") == request({"30"}));
  run("RENAME h g");
  CHECK(run("HTTL g FIELDS 4 a b c d") == "*4\r\n:2\r\n:-1\r\n:3\r\n:-1\r\n");
  h.sink.rows.now += 1499;
  CHECK(run("HGET g a") == test::bulk("11"));
  h.sink.rows.now += 1;
  CHECK(run("HLEN g") == ":3\r\n");
  CHECK(run("HSETEX g FXX KEEPTTL FIELDS 2 a 1 c 1") == ":0\r\n");
  CHECK(run("HSETEX g FXX KEEPTTL FIELDS 1 c 31") == ":1\r\n");
  CHECK(run("HGETDEL g FIELDS 2 b d") == request({"21", "40"}));
  h.sink.rows.now += 1000;
  CHECK(run("EXISTS g") == ":0\r\n");
  CHECK(rows_of(h) == 0);
}

TEST_CASE("a read of live hash fields leaves the expired ones to be deleted later, and never shows one") {
  SessionHarness h;
  h.sink.rows.cold = GENERATE(false, true);
  const auto run = [&](const std::string& line) { return h(words_of(line)); };
  run("HSET h a 10 b 20 live 30 later 40");
  run("HPEXPIRE h 100 FIELDS 2 a b");
  run("HPEXPIRE h 101 FIELDS 1 later");
  h.sink.rows.now += 100;
  const auto rows_before = rows_of(h);
  CHECK(run("HGET h live") == test::bulk("30"));
  CHECK(run("HMGET h later live") == request({"40", "30"}));
  CHECK(run("HEXISTS h none") == ":0\r\n");
  CHECK(run("HSTRLEN h later") == ":2\r\n");
  CHECK(rows_of(h) == rows_before);
  const auto [line, reply] = GENERATE(table<std::string, std::string>({{"HGET h a", "$-1\r\n"},
                                                                       {"HMGET h live b", "*2\r\n$2\r\n30\r\n$-1\r\n"},
                                                                       {"HEXISTS h a", ":0\r\n"},
                                                                       {"HSTRLEN h b", ":0\r\n"},
                                                                       {"HSETNX h a 1", ":1\r\n"}}));
  CHECK(run(line) == reply);
  CHECK(rows_of(h) < rows_before);
}

std::string with_footer(std::string value) {
  put_u16(value, 9);
  put_u64(value, rdb::compute_crc64(value));
  return value;
}

TEST_CASE("RESTORE takes a whole payload, and leaves the key alone if it is cut anywhere") {
  SessionHarness h;
  h(words_of(GENERATE("SET k v", "RPUSH k a 1", "SADD k a b", "ZADD k 1.5 a -inf b", "HSETEX k EX 9 FIELDS 1 f v",
                      "XADD k 5 f v")));
  h(words_of("XGROUP CREATE k g 0"));
  h(words_of("XREADGROUP GROUP g c STREAMS k >"));
  const std::string reply = h({"DUMP", "k"}), payload = reply.substr(reply.find('\n') + 1, std::stoul(reply.substr(1)));
  for (size_t size = 0; size < payload.size() - rdb::kFooterBytes; ++size) {
    REQUIRE(h({"RESTORE", "k", "0", with_footer(payload.substr(0, size)), "REPLACE"})
                .starts_with("-ERR Bad data format: "));
  }
  CHECK(h({"RESTORE", "k", "0", payload}) == "-BUSYKEY Target key name already exists.\r\n");
  CHECK(h({"RESTORE", "new", "0", payload + "x"}) == "-ERR DUMP payload version or checksum are wrong\r\n");
  CHECK(h({"RESTORE", "new", "700", payload}) == "+OK\r\n");
  CHECK(h({"PTTL", "new"}) == ":700\r\n");
  for (const char* key : {"k", "new"}) CHECK(h({"DUMP", key}) == reply);
}

TEST_CASE("RESTORE reads the encodings of old versions, and refuses a member twice") {
  using namespace std::string_literals;
  SessionHarness h;
  const auto restored = [&](const std::string& value, const std::string& read) {
    const std::string reply = h({"RESTORE", "k", "0", with_footer(value), "REPLACE"});
    return reply == "+OK\r\n" ? h(words_of(read)) : reply;
  };
  const std::string ziplist = "\x11\x11\0\0\0\x0d\0\0\0\2\0\0\1x\3\xfe\xff\xff"s;  // x and -1
  CHECK(restored("\x0a" + ziplist, "LRANGE k 0 -1") == request({"x", "-1"}));
  CHECK(restored("\x0e\1" + ziplist, "LRANGE k 0 -1") == request({"x", "-1"}));
  CHECK(restored("\x0c" + ziplist, "ZSCORE k x") == test::bulk("-1"));
  CHECK(restored("\x0d" + ziplist, "HGET k x") == test::bulk("-1"));
  CHECK(restored("\x09\x08\1\1x\1\1y_\xff", "HGET k x") == test::bulk("y"));
  CHECK(restored("\3\1\1x\xfe", "ZSCORE k x") == test::bulk("inf"));
  CHECK(restored("\2\2\1x\1x", "SCARD k") == "-ERR Bad data format: a member or field occurs twice\r\n");
}

TEST_CASE("the patterns of SORT stay in its slot") {
  SessionHarness h;
  h(words_of("RPUSH {a} 1 2"));
  h(words_of("MSET {a}1 9 {a}2 8"));
  CHECK(h(words_of("SORT {a} BY {a}* GET # GET STORE")) == "*4\r\n$1\r\n2\r\n$-1\r\n$1\r\n1\r\n$-1\r\n");
  for (const char* option : {"BY *{a}", "GET {a*}", "BY {b}*", "STORE {a} STORE b"}) {
    CHECK(h(words_of(std::string("SORT {a} ") + option)).starts_with("-CROSSSLOT"));
  }
}

}  // namespace

}  // namespace cairn::server
