// What a key counts towards a size limit depends on its value, and not on the commands that have made it.
#include <fmt/format.h>

#include <catch2/catch.hpp>

#include "server/commands/rows/row_class.h"
#include "test/support/command_lines.h"
#include "test/support/old_rows.h"

namespace cairn::server {
namespace {

struct LimitedKeyspace : test::SessionHarness {
  LimitedKeyspace() {
    sink.is_whole = sink.rows.cache.limited = true;
    sink.rows.whole_max = 1U << 20U;
    sink.rows.chunk_bytes = 64U << 10U;
  }
  // Runs the line for each number below `end` that takes a step of `step`, with that number in place of {0}.
  void repeat(const std::string& line, int end, int step = 1) {
    for (int i = 0; i < end; i += step) {
      const std::string reply = test::run_line(*this, fmt::format(fmt::runtime(line), i + 1));
      if (reply.starts_with('-')) FAIL(line << ": " << reply);
    }
  }
  double counted_bytes() const {
    size_t bytes = 0;
    for (const auto& [key, value] : sink.rows.rows())
      bytes += is_counted_in_size_limit(key) ? key.size() + value.size() : 0;
    return static_cast<double>(bytes);
  }
  // Writes the key anew, and returns how many times as much it has counted before.
  double ratio_to_fresh_copy() {
    const double before = counted_bytes();
    const std::string dump = (*this)({"DUMP", "k"});
    const size_t start = dump.find('\n') + 1;
    REQUIRE((*this)({"RESTORE", "k", "0", dump.substr(start, dump.size() - start - 2), "REPLACE"}) == "+OK\r\n");
    return before / counted_bytes();
  }
};

TEST_CASE("a key with a long history counts like a fresh copy of it") {
  const std::string_view type =
      GENERATE("string", "appended", "hyperloglog", "list", "hash", "set", "zset", "stream", "json", "series", "bloom");
  CAPTURE(type);
  LimitedKeyspace h;
  const std::string value(200, 'x');
  double ratio_max = 1.05;
  if (type == "string") {
    h({"SET", "k", std::string(100'000, 'U')});
    h.repeat("SETBIT k {0} 1", 800'000, 8'001);
    h.repeat("SETRANGE k {0} abc", 90'000, 1'000);
  } else if (type == "appended") {
    h({"SET", "k", std::string(100'000, 'U')});
    h.repeat("APPEND k " + value, 500);
    h.repeat("BITFIELD k INCRBY u8 #{0} 1", 200'000, 1'000);
  } else if (type == "hyperloglog") {
    h.repeat("PFADD k {0}", 4000);
  } else if (type == "list") {
    h.repeat("RPUSH k " + value, 555);
    h.repeat("LPOP k", 255);
    h.repeat("LSET k {0} " + value, 200);
  } else if (type == "hash") {
    h.repeat("HSET k {0} " + value, 1000);
    h.repeat("HEXPIRE k 999 FIELDS 1 {0}", 1000);
    h.repeat("HPERSIST k FIELDS 1 {0}", 1000);
    h.repeat("HDEL k {0}", 800);
  } else if (type == "set") {
    h.repeat("SADD k m{0}", 3000);
    h.repeat("SREM k m{0}", 2400);
  } else if (type == "zset") {
    h.repeat("ZADD k {0} m{0}", 1500);
    h.repeat("ZINCRBY k -{0}.5 m{0}", 1500);
    h.repeat("ZREM k m{0}", 1500, 2);
    ratio_max = 1.25;  // The leaves of its tree are less full than those of a copy.
  } else if (type == "stream") {
    h.repeat("XADD k {0} f " + value, 1500);
    h.repeat("XGROUP CREATE k g 0", 1);
    h.repeat("XREADGROUP GROUP g c COUNT 100 STREAMS k >", 15);
    h.repeat("XACK k g {0}", 1500);
    h.repeat("XTRIM k MAXLEN 300", 1);
  } else if (type == "json") {
    h({"JSON.SET", "k", "$", "[]"});
    h.repeat("JSON.ARRAPPEND k $ \"" + value + '"', 800);
    h.repeat("JSON.ARRPOP k $ 20", 600);
  } else if (type == "series") {
    h.repeat("TS.ADD k {0} {0}.37 ON_DUPLICATE LAST", 20'000);
    h.repeat("TS.ADD k {0} 1.{0} ON_DUPLICATE LAST", 20'000, 97);
    h.repeat("TS.DEL k 100 5000", 1);
    ratio_max += 4096 / h.counted_bytes();  // The open block takes up to 4 KiB until it is sealed.
  } else {
    h.repeat("BF.ADD k {0}", 3000);
  }
  const double ratio = h.ratio_to_fresh_copy();
  CHECK(ratio <= ratio_max);
  CHECK(ratio >= 0.9);
}

TEST_CASE("a sorted set with one member left in each leaf counts less than twice as much as a fresh copy") {
  LimitedKeyspace h;
  constexpr int kMembers = 15'000, kStep = 25;
  h.repeat("ZADD k {0} m{0}", kMembers);
  for (int rank = 1; rank <= kMembers / kStep; ++rank)
    test::run_line(h, fmt::format("ZREMRANGEBYRANK k {} {}", rank, rank + kStep - 2));
  REQUIRE(test::run_line(h, "ZCARD k") == ":600\r\n");
  CHECK(h.ratio_to_fresh_copy() < 2);
}

TEST_CASE("a string whose patches are no overlay rows counts twice, and is rewritten by its next change") {
  LimitedKeyspace h;
  h.sink.rows.whole_max = 4096;
  h.sink.rows.chunk_bytes = 1024;
  test::load_old_rows(h, "string-counted-twice");
  std::string text(6000, 'U');
  for (size_t at = 1; at < text.size(); at += 500) text[at] = 'a';
  CHECK(h({"GET", "k"}) == test::bulk(text));
  CHECK(h.counted_bytes() > 11'000);
  h.repeat("SETRANGE k {0} b", 1);
  text[1] = 'b';
  CHECK(h.counted_bytes() < 6500);
  CHECK(h({"GET", "k"}) == test::bulk(text));
}

}  // namespace
}  // namespace cairn::server
