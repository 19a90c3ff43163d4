// Commands on one time series, with rows in memory and on disk, and with blocks of all sizes.
#include <catch2/catch.hpp>
#include <iterator>
#include <sstream>

#include "server/commands/dump/rdb.h"
#include "server/commands/rows/row_class.h"
#include "sharding/key_encoding.h"
#include "test/support/session_harness.h"

namespace cairn::server {
namespace {

// It takes a command as one line, and gives the words of the reply without headers and types.
struct SeriesClient {
  explicit SeriesClient(uint32_t block_samples_min = 240, bool cold = false) {
    h.sink.is_whole = true;
    rows.cold = cold;
    rows.block_samples_min = block_samples_min;
    rows.block_period_ms = 10;
  }
  std::string raw(const std::string& line) {
    std::istringstream in(line);
    return h({std::istream_iterator<std::string>(in), {}});
  }
  std::string operator()(const std::string& line) {
    std::istringstream in(raw(line));
    std::string words;
    for (std::string part; std::getline(in, part);) {
      if (part[0] == '*' || part[0] == '$') continue;
      part.back() = ' ';
      words += part.substr(part[0] == '+' || part[0] == ':' ? 1 : 0);
    }
    return words.substr(0, words.size() - 1);
  }
  void fill(const std::string& key, uint64_t from_ms, uint64_t to_ms) {
    for (uint64_t ms = from_ms; ms < to_ms; ++ms) h({"TS.ADD", key, std::to_string(ms), std::to_string(ms % 7)});
  }
  std::string dump(const std::string& key) {
    const std::string reply = h({"DUMP", key});
    const size_t start = reply.find('\n') + 1;
    return reply.substr(start, reply.size() - start - 2);
  }

  test::SessionHarness h;
  test::MemoryRows& rows = h.sink.rows;
};

class SeriesDraw {
 public:
  explicit SeriesDraw(uint64_t seed) : random_(seed) {}
  uint64_t below(uint64_t bound) { return random_.below(bound); }
  std::string number(uint64_t bound) { return std::to_string(below(bound)); }
  std::string one_of(std::initializer_list<const char*> words) {
    return *std::next(words.begin(), static_cast<ptrdiff_t>(below(words.size())));
  }
  std::string aggregator() {
    return one_of({"avg", "sum", "min", "max", "range", "count", "first", "last", "std.p", "var.s", "twa", "countall"});
  }
  std::string time() { return std::to_string(now_ - std::min(now_, below(below(4) == 0 ? 200 : 20))); }
  std::string change(const std::string& key) {
    now_ += below(5);
    if (below(15) == 0) return "TS.DEL " + key + " " + time() + " " + (below(3) == 0 ? "+" : time());
    return "TS.ADD " + key + " " + (below(3) == 0 ? time() : std::to_string(now_)) + " " + number(100) +
           ".25 ON_DUPLICATE " + one_of({"LAST", "SUM", "MIN", "BLOCK"});
  }
  std::string options() {
    std::string words = below(4) == 0 ? " FILTER_BY_VALUE 20 70" : "";
    if (below(4) == 0) return words;
    return words + " ALIGN " + number(9) + " AGGREGATION " + aggregator() + " " + one_of({"1", "7", "50"}) +
           one_of({"", " EMPTY"});
  }

 private:
  SeededRandom random_;
  uint64_t now_ = 0;
};

// The first `count` samples of a reply, counted from its end.
std::string last_samples_reversed(const std::string& reply, size_t count) {
  std::istringstream in(reply);
  const std::vector<std::string> words{std::istream_iterator<std::string>(in), {}};
  std::string text;
  for (size_t at = words.size(); at > 0 && count-- > 0; at -= 2) text += words[at - 2] + " " + words[at - 1] + " ";
  return text.substr(0, text.size() - 1);
}

TEST_CASE("series: no reply depends on where blocks end, or on which rows are in memory", "[series]") {
  SeriesClient large, tiny(GENERATE(1U, 4U), true);
  SeriesDraw draw(tiny.rows.block_samples_min);
  tiny.rows.first_page_rows = 1;
  const auto both = [&](const std::string& line) {
    INFO(line);
    std::string reply = large(line);
    REQUIRE(tiny(line) == reply);
    return reply;
  };
  for (const char* line : {"TS.CREATE s", "TS.CREATE d RETENTION 300", "TS.CREATE e",
                           "TS.CREATERULE s d AGGREGATION twa 30", "TS.CREATERULE s e AGGREGATION sum 70 3"})
    both(line);
  for (int step = 0; step < 1500; ++step) {
    both(draw.change("s"));
    if (step % 100 == 99) both("TS.ALTER s RETENTION " + draw.one_of({"0", "25", "150"}));
    const std::string query =
        draw.one_of({"s ", "s ", "d ", "e "}) + draw.time() + " " + draw.one_of({"+", "+ LATEST"}) + draw.options();
    const size_t count = 1 + draw.below(9);
    INFO(query);
    const std::string forwards = both("TS.RANGE " + query);
    REQUIRE(both("TS.REVRANGE " + query + " COUNT " + std::to_string(count)) == last_samples_reversed(forwards, count));
    both("TS.REVRANGE s - " + draw.time() + " COUNT 5");
  }
  CHECK(tiny.dump("s") == large.dump("s"));
  CHECK(tiny("DEL s d e") == "3");
  CHECK(tiny.rows.rows().empty());
}

TEST_CASE("series: a destination equals the aggregation of its source", "[series]") {
  const std::string aggregation = std::string(" AGGREGATION ") + GENERATE("avg", "twa", "count", "last") + " 13";
  SeriesClient run(2, true);
  SeriesDraw draw(aggregation.size());
  std::string source = "s", destination = "d";
  for (int step = 0; step < 600; ++step) {
    if (step % 200 == 0) {
      run("DEL " + source + " " + destination);
      run("TS.CREATE " + source);
      run("TS.CREATE " + destination);
      REQUIRE(run("TS.CREATERULE " + source + " " + destination + aggregation) == "OK");
    }
    if (std::string& key = draw.below(2) == 0 ? source : destination; draw.below(20) == 0) {
      const std::string before = std::exchange(key, "k" + std::to_string(step));
      REQUIRE(run("RENAME " + before + " " + key) == "OK");
    }
    const std::string change = draw.change(source);
    INFO(change);
    run(change);
    REQUIRE(run("TS.RANGE " + destination + " - + LATEST") == run("TS.RANGE " + source + " - +" + aggregation));
  }
  run("DEL " + source + " " + destination);
  CHECK(run.rows.rows().empty());
}

TEST_CASE("series: a rule ends with either key, and a copy has none", "[series]") {
  SeriesClient run;
  for (const char* line : {"TS.CREATE s", "TS.CREATE d", "TS.CREATE e", "TS.ADD s 1 100"}) run(line);
  CHECK(run("TS.CREATERULE s d AGGREGATION sum 10") == "OK");
  CHECK(run("TS.CREATERULE d e AGGREGATION sum 10").contains("already has a source rule"));
  CHECK(run("TS.CREATERULE e s AGGREGATION sum 10").contains("already has a dst rule"));
  CHECK(run("TS.CREATERULE e d AGGREGATION sum 10").contains("already has a src rule"));
  run("TS.MADD s 2 5 s 11 6");
  CHECK(run("TS.GET d") == "0 5");
  CHECK(run("TS.GET d LATEST") == "10 6");
  run("COPY s c");
  run("TS.ADD c 50 1");
  CHECK(run("TS.INFO s").contains("rules d 10 SUM 0"));
  CHECK(run("TS.RANGE d - +") == "0 5");
  run("DEL s");
  run("TS.ADD s 1 1");
  run("TS.ADD s 99 1");
  CHECK(run("TS.RANGE d - + LATEST") == "0 5");
  CHECK(run("TS.DELETERULE s d") == "-ERR TSDB: compaction rule does not exist");
  CHECK(run("TS.CREATERULE s d AGGREGATION sum 10") == "OK");
  CHECK(run("RENAME s d") == "OK");
  CHECK(run("TS.INFO d").contains("sourceKey rules ignoreMaxTimeDiff"));
}

TEST_CASE("series: special values, duplicate policies and invalid input get the expected replies", "[series]") {
  SeriesClient run;
  CHECK(run("TS.ADD s 0 5.534023222112865e18 LABELS a b IGNORE 0 0 ON_DUPLICATE LAST") == "0");
  CHECK(run("TS.INFO s").contains("labels a b sourceKey"));
  run("TS.MADD s 1 -0 s 2 nan s 3 -inf s 4 0.1 s 9223372036854775807 25e-8");
  CHECK(run("TS.RANGE s - +") == "0 5.534023222112865E18 1 -0 2 NaN 3 -Infinity 4 0.1 9223372036854775807 2.5E-7");
  CHECK(run("TS.ADD s 4 1").contains("BLOCK mode"));
  CHECK(run("TS.ADD s 2 1 ON_DUPLICATE MAX").contains("NaN"));
  run("TS.ADD s 4 1 ON_DUPLICATE SUM");
  CHECK(run.raw("TS.RANGE s 4 4") == "*1\r\n*2\r\n:4\r\n+1.1\r\n");
  for (const char* words : {"9223372036854775808 1", "-1 1", "1 1x", "1 1 LABELS a", "1 1 RETENTON 5", "1 1 RETENTION"})
    CHECK(run(std::string("TS.ADD t ") + words).starts_with("-ERR TSDB: "));
  CHECK(run("EXISTS t") == "0");
  run("TS.CREATE i DUPLICATE_POLICY LAST IGNORE 5 1");
  CHECK(run("TS.MADD i 10 1 i 15 2 i 16 2") == "10 10 16");
  CHECK(run("TS.INCRBY i 5 TIMESTAMP 16") == "16");
  CHECK(run("TS.DECRBY i 5 TIMESTAMP 15").starts_with("-ERR TSDB: timestamp must be"));
  run("HELLO 3");
  CHECK(run.raw("TS.GET i") == "*2\r\n:16\r\n,7\r\n");
}

TEST_CASE("series: twa and EMPTY handle reversed, partial and huge intervals", "[series]") {
  SeriesClient run;
  run("TS.CREATE s");
  run("TS.MADD s 10 100 s 13 110 s 15 115 s 19 109 s 25 130");
  CHECK(run("TS.RANGE s 12 20 AGGREGATION twa 100").starts_with("0 111.51"));
  CHECK(run("TS.RANGE s 20 12 AGGREGATION twa 100 EMPTY").empty());
  CHECK(run("TS.RANGE s 15 19 AGGREGATION last 2 EMPTY BUCKETTIMESTAMP +") == "16 115 18 115 20 109");
  run("TS.ADD s 9223372036854775807 1");
  CHECK(run("TS.RANGE s - + AGGREGATION sum 1 EMPTY").starts_with("-ERR TSDB: EMPTY would make"));
  CHECK(run("TS.REVRANGE s - + AGGREGATION sum 1 EMPTY COUNT 2") == "9223372036854775807 1 9223372036854775806 0");
}

TEST_CASE("series: EMPTY keeps the first and last buckets of NaN", "[series]") {
  SeriesClient run;
  for (const std::string sample : {"5 nan", "25 1", "35 3", "55 nan"}) run("TS.ADD s " + sample);
  CHECK(run("TS.RANGE s - + AGGREGATION sum 10 EMPTY") == "0 0 10 0 20 1 30 3 40 0 50 0");
  CHECK(run("TS.RANGE s - + AGGREGATION last 10 EMPTY") == "0 NaN 10 NaN 20 1 30 3 40 3 50 3");
  CHECK(run("TS.RANGE s 40 99 AGGREGATION twa 10 EMPTY") == "40 NaN 50 NaN");
  CHECK(run("TS.REVRANGE s - + AGGREGATION sum 10 EMPTY COUNT 3") == "50 0 40 0 30 3");
  CHECK(run("TS.RANGE s 0 19 AGGREGATION count 10 EMPTY") == "0 0 10 0");
  CHECK(run("TS.RANGE s - + AGGREGATION sum 10") == "20 1 30 3");
}

TEST_CASE("series: EMPTY reaches to the ends of the interval if samples lie beyond them", "[series]") {
  SeriesClient run;
  run("TS.CREATE s");
  run("TS.MADD s 10 20 s 90 24");
  CHECK(run("TS.RANGE s 30 59 AGGREGATION last 10 EMPTY") == "30 20 40 20 50 20");
  CHECK(run("TS.REVRANGE s 30 59 AGGREGATION twa 10 EMPTY COUNT 2") == "50 22.225 40 21.75");
  CHECK(run("TS.RANGE s 0 39 AGGREGATION count,max 10 EMPTY") == "10 1 20 20 0 NaN 30 0 NaN");
  CHECK(run("TS.RANGE s 91 200 AGGREGATION sum 10 EMPTY").empty());
}

TEST_CASE("series: the mean of finite samples is finite", "[series]") {
  SeriesClient run;
  run("TS.CREATE s");
  run("TS.MADD s 0 1.5e308 s 2 1.5e308 s 8 1.5e308 s 10 -1.5e308 s 40 1.5e308");
  CHECK(run("TS.RANGE s 0 2 AGGREGATION avg,twa,sum 10") == "0 1.5E308 1.5E308 Infinity");
  CHECK(!run("TS.RANGE s - + AGGREGATION avg,twa 10 EMPTY").contains("Infinity"));
}

TEST_CASE("series: RETENTION frees old blocks, and deleting a far-future sample allows earlier ones again",
          "[series]") {
  SeriesClient run(2);
  run("TS.CREATE s RETENTION 50");
  run.fill("s", 0, 2000);
  CHECK(run.rows.rows().size() < 20);
  CHECK(run("TS.INFO s").starts_with("totalSamples 51 "));
  run("TS.ADD s 9000000000000000 1");
  CHECK(run("TS.ADD s 2000 1") == "-ERR TSDB: Timestamp is older than retention");
  CHECK(run("TS.DEL s 9000000000000000 +") == "1");
  CHECK(run("TS.ADD s 2000 1") == "2000");
  CHECK(run("TS.RANGE s - +") == "2000 1");
}

TEST_CASE("series: a late sample does not change a destination bucket whose source samples have expired", "[series]") {
  const std::string aggregation = std::string(" AGGREGATION ") + GENERATE("twa", "count") + " 10";
  SeriesClient run(2, GENERATE(false, true));
  run("TS.CREATE s RETENTION 35");
  run("TS.CREATE d");
  run("TS.CREATERULE s d" + aggregation);
  run.fill("s", 0, 300);
  const std::string lost = run("TS.RANGE d 0 259");
  SECTION("its RETENTION is lifted") {}
  SECTION("it is restored, and gets its rule again") {
    REQUIRE(run.h({"RESTORE", "s", "0", run.dump("s"), "REPLACE"}) == "+OK\r\n");
    REQUIRE(run("TS.CREATERULE s d" + aggregation + " 0 SINCE 0") == "OK");
    const std::string cut = run("TS.RANGE d 260 269");
    run("TS.ADD s 268 100 ON_DUPLICATE LAST");
    CHECK(run("TS.RANGE d 260 269") == cut);
  }
  run("TS.ALTER s RETENTION 0");
  for (const std::string ms : {"31", "5", "255", "32"}) REQUIRE(run("TS.ADD s " + ms + " 100") == ms);
  CHECK(run("TS.DEL s 0 259") == "4");
  CHECK(run("TS.RANGE d 0 259") == lost);
  run("TS.DEL s 285 286");
  CHECK(run("TS.RANGE d 280 289") == run("TS.RANGE s 280 290 COUNT 1" + aggregation));
}

TEST_CASE("series: TS.DEL of the newest samples does not change buckets whose source samples have expired",
          "[series]") {
  SeriesClient run(2);
  for (const char* line : {"TS.CREATE s RETENTION 35", "TS.CREATE d", "TS.CREATERULE s d AGGREGATION count 10"})
    run(line);
  run.fill("s", 0, 300);
  const std::string lost = run("TS.RANGE d 0 249");
  SECTION("a time far ahead is taken back") {
    run("TS.ADD s 99999 1");
    REQUIRE(run("TS.DEL s 99999 +") == "1");
  }
  SECTION("only a late sample stays") {
    for (const char* line : {"TS.ALTER s RETENTION 0", "TS.ADD s 31 1", "TS.DEL s 250 +"}) run(line);
  }
  for (const std::string ms : {"32", "245", "300", "310"}) REQUIRE(run("TS.ADD s " + ms + " 1") == ms);
  CHECK(run("TS.RANGE d 0 249") == lost);
  CHECK(run("TS.RANGE d 300 +") == "300 1");
}

TEST_CASE("series: history that is loaded late reaches the destination if nothing was lost", "[series]") {
  SeriesClient run(2);
  for (const char* line : {"TS.CREATE s RETENTION 35", "TS.CREATE d", "TS.CREATERULE s d AGGREGATION count 10"})
    run(line);
  run.fill("s", 100, 111);
  run("TS.ALTER s RETENTION 0");
  run.fill("s", 5, 20);
  CHECK(run("TS.RANGE d - +") == "0 5 10 10 100 10");
}

TEST_CASE("series: raising RETENTION or deleting the newest sample does not shrink a destination bucket", "[series]") {
  SeriesClient run(2);
  for (const char* line : {"TS.CREATE s RETENTION 10", "TS.CREATE d", "TS.CREATE e",
                           "TS.CREATERULE s d AGGREGATION count 100", "TS.CREATERULE s e AGGREGATION count 30"})
    run(line);
  run.fill("s", 0, 175);
  run(GENERATE("TS.ALTER s RETENTION 1000", "TS.DEL s 174 174"));
  run.fill("s", 174, 201);
  run("TS.ADD s 101 1 ON_DUPLICATE LAST");
  CHECK(run("TS.RANGE s 0 99").empty());
  CHECK(run("TS.RANGE d - +") == "0 100 100 100");
  CHECK(run("TS.RANGE e 90 +") == "90 30 120 30 150 30");
}

TEST_CASE(
    "series: a keyspace's retention follows the wall clock, and refuses samples that are too old or too far ahead",
    "[series]") {
  SeriesClient run;
  run.rows.retention_ms = 1600;
  const uint64_t start = run.rows.now;
  const auto at = [&](uint64_t ms) { return std::to_string(start + ms); };
  run.fill("s", start, start + 100);
  CHECK(run("TS.ADD s " + std::to_string(start - 1600) + " 1").contains("older than retention"));
  CHECK(run("TS.ADD s " + at(3'600'001) + " 1").contains("an hour ahead"));
  CHECK(run("TS.DEL s " + at(10) + " " + at(19)) == "10");
  std::vector<uint64_t> deaths;
  for (const auto& [key, value] : run.rows.rows()) {
    if (sharding::is_block_row(key)) deaths.push_back(row_expiry(key, value) - start);
    if (sharding::is_meta_row(key)) CHECK(classify_row_for_key_stats(key, value).expiry_ms == start + 1700);
  }
  CHECK(deaths == std::vector<uint64_t>{1609, 1619, 1629, 1639, 1649, 1659, 1669, 1679, 1689});
  run.rows.now += 1654;
  CHECK(run("TS.RANGE s - + COUNT 1").starts_with(at(55)));
  CHECK(run("TTL s") == "-1");
  run.rows.now = start + 1700;
  CHECK(run("EXISTS s") == "0");
  CHECK(run.rows.rows().empty());
}

TEST_CASE("series: a series supports TYPE, SCAN, DUMP, RESTORE and expiry, and other types' commands get WRONGTYPE",
          "[series]") {
  SeriesClient run(2, true);
  run.fill("s", 0, 100);
  const std::string samples = run("TS.RANGE s - +"), payload = run.dump("s");
  CHECK(run("TYPE s") == "TSDB-TYPE");
  CHECK(run("SCAN 0 TYPE tsdb-type") == "0 s");
  for (const char* line : {"GET s", "SORT s", "HGET s f", "LPUSH s a", "ZUNION 1 s"})
    CHECK(run(line).starts_with("-WRONGTYPE"));
  CHECK(run.h({"RESTORE", "r", "50", payload}) == "+OK\r\n");
  run("TS.ADD r 5 1 ON_DUPLICATE FIRST");
  CHECK(run("PTTL r") == "50");
  CHECK(run("TS.RANGE r - +") == samples);
  for (size_t at = 1; at < payload.size() - rdb::kFooterBytes; ++at) {
    std::string cut = payload.substr(0, at) + "\xff";
    rdb::append_version_and_crc_footer(cut, 9);
    if (run.h({"RESTORE", "s", "0", cut, "REPLACE"}) == "+OK\r\n") run.h({"RESTORE", "s", "0", payload, "REPLACE"});
    REQUIRE(run("TS.RANGE s - +") == samples);
  }
  std::string foreign("\x07\x81\x4d\x20\xc1\xf9\x36\x0f\x10\x08");
  rdb::append_version_and_crc_footer(foreign, 9);
  CHECK(run.h({"RESTORE", "f", "0", foreign}).starts_with("-ERR Bad data format"));
  run.rows.now += 50;
  run("SET s text");
  CHECK(run("TS.ADD s 1 1") == "-ERR TSDB: the key is not a TSDB key");
  CHECK(run("EXISTS r") == "0");
  CHECK(run.rows.rows().size() == 1);
}

TEST_CASE("series: TS.MADD takes any slots, with one time and an answer for each sample", "[series]") {
  SeriesClient run;
  run.h.sink.is_whole = false;
  run("TS.CREATE a");
  run("TS.CREATE b");
  CHECK(run("TS.MADD a * 1 c 1 1 b * 2 a 5 3") == "1700000000123 -ERR TSDB: the key does not exist 1700000000123 5");
  CHECK(run("TS.MADD a 6 1 b 7").contains("wrong number of arguments"));
  run.h.sink.late = true;
  run.raw("TS.MADD a 8 1 b 9 1 a 10 1");
  for (auto& part : run.h.sink.queue) part.bytes = part.bytes.starts_with("*2") ? "-BUSY\r\n" : part.bytes;
  run.h.hand_over_all();
  CHECK(run.h.take() == "*3\r\n-BUSY\r\n:9\r\n-BUSY\r\n");
}

}  // namespace
}  // namespace cairn::server
