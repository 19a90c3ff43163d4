// Consumer groups: the indexes of pending entries, the lag, and deletions that regard the groups.
#include <fmt/format.h>

#include <catch2/catch.hpp>

#include "server/commands/dump/rdb.h"
#include "test/support/command_lines.h"
#include "test/support/old_rows.h"

namespace cairn::server {
namespace {

using test::run_line;
using test::SessionHarness;

void add_entries(SessionHarness& h, uint64_t first, uint64_t count) {
  for (uint64_t id = first; id < first + count; ++id) run_line(h, fmt::format("XADD s {} f v", id));
}

// The line of a reply that follows this name.
std::string field_in(const std::string& reply, const std::string& name) {
  const size_t at = reply.find(test::bulk(name)) + test::bulk(name).size();
  return reply.substr(at, reply.find('\r', at) - at);
}

std::string drawn_group_command(SeededRandom& random, uint64_t& ids, uint64_t consumers = 4) {
  const uint64_t who = random.below(consumers), id = random.below(ids + 1), count = 1 + random.below(40);
  switch (random.below(12)) {
    case 0: return fmt::format("XADD s {} f v", ++ids);
    case 1: return fmt::format("XREADGROUP GROUP g c{} COUNT {} STREAMS s >", who, count);
    case 2: return fmt::format("XREADGROUP GROUP g c{} COUNT {} STREAMS s {}", who, count, id);
    case 3: return fmt::format("XACK s g {0} {1} {0} {2}", id, id + 1, id + count);
    case 4: return fmt::format("XCLAIM s g c{0} 0 {1} {1} {2} FORCE", who, id, id + count);
    case 5: return fmt::format("XAUTOCLAIM s g c{} {} {} COUNT {}", who, random.below(30), id, count);
    case 6: return fmt::format("XPENDING s g IDLE {} {} + {} c{}", random.below(30), id, count, who);
    case 7: return fmt::format("XPENDING s g - {} 5000", id);
    case 8: return fmt::format("XDEL s {}", id);
    case 9: return random.chance(0.1) ? fmt::format("XGROUP DELCONSUMER s g c{}", who) : "XINFO GROUPS s";
    case 10: return random.chance(0.2) ? fmt::format("XGROUP SETID s g {}", id) : "XLEN s";
    default: return "XPENDING s g";
  }
}

// Runs the commands that have made the files group-*.txt.
void make_group_of_old_rows(SessionHarness& h, uint64_t pending) {
  add_entries(h, 1, pending + 20);
  run_line(h, "XGROUP CREATE s g 0");
  run_line(h, "XREADGROUP GROUP g me COUNT 1 STREAMS s >");
  for (uint64_t i = 0; i < pending / 5; ++i)
    run_line(h, fmt::format("XREADGROUP GROUP g c{} COUNT 5 STREAMS s >", i % 4));
  run_line(h, "XREADGROUP GROUP g me COUNT 1 STREAMS s >");
}

// Compares the replies to random commands, of which the first `alone` come from one consumer.
void expect_same_group(SessionHarness& tested, SessionHarness& reference, uint64_t ids, uint64_t alone) {
  tested.sink.rows.cold = true;
  SeededRandom random(ids + alone);
  for (uint64_t step = 0; step < alone + 400; ++step) {
    tested.sink.rows.cool();
    tested.sink.rows.now = ++reference.sink.rows.now;
    const std::string line = drawn_group_command(random, ids, step < alone ? 1 : 4);
    INFO(line);
    REQUIRE(run_line(tested, line) == run_line(reference, line));
  }
  CHECK(run_line(tested, "DUMP s") == run_line(reference, "DUMP s"));
  for (SessionHarness* h : {&tested, &reference}) {
    for (const char* who : {"me", "c0", "c1", "c2", "c3"}) run_line(*h, fmt::format("XGROUP DELCONSUMER s g {}", who));
  }
  CHECK(rows_of(tested) == rows_of(reference));
}

TEST_CASE("a consumer group in an older form gives the same replies before, while and after its indexes are built") {
  const uint64_t pending = GENERATE(5U, 900U);
  SessionHarness older, present;
  test::load_old_rows(older, fmt::format("group-{}-{}", GENERATE("unindexed", "counted"), pending));
  make_group_of_old_rows(present, pending);
  for (const char* line : {"XPENDING s g", "XPENDING s g - + 5000", "XPENDING s g - + 9 me", "DUMP s"})
    CHECK(run_line(older, line) == run_line(present, line));
  expect_same_group(older, present, pending + 20, 0);
}

TEST_CASE("a consumer group gives the same replies before, while and after its first consumer gets its own index") {
  const uint64_t pending = GENERATE(0U, 5U, 6000U);
  SessionHarness sharing, separate;
  for (SessionHarness* h : {&sharing, &separate}) {
    add_entries(*h, 1, pending + 100);
    run_line(*h, "XGROUP CREATE s g 0");
  }
  // Once a group has had two consumers, each new one has its own index from the start.
  for (const char* verb : {"CREATECONSUMER", "DELCONSUMER"}) {
    for (const char* who : {"one", "two"}) run_line(separate, fmt::format("XGROUP {} s g {}", verb, who));
  }
  for (SessionHarness* h : {&sharing, &separate}) {
    for (uint64_t i = 0; i < pending / 5; ++i) run_line(*h, "XREADGROUP GROUP g c0 COUNT 5 STREAMS s >");
  }
  if (pending > 5) REQUIRE(rows_of(sharing) < rows_of(separate));
  expect_same_group(sharing, separate, pending + 100, GENERATE(0U, 150U));
}

TEST_CASE("a consumer's commands do not read the pending entries of others, also in a group of an older form") {
  const std::string file = GENERATE("", "group-unindexed-900", "group-counted-900");
  SessionHarness h;
  file.empty() ? make_group_of_old_rows(h, 900) : test::load_old_rows(h, file);
  if (file.contains("unindexed")) CHECK(test::work_of(h, "XPENDING s g - + 10 me") >= 400);
  for (int step = 0; step < 20; ++step) run_line(h, "XREADGROUP GROUP g me STREAMS s 0");
  for (const char* line : {"XREADGROUP GROUP g me STREAMS s 0", "XPENDING s g - + 10 me", "XINFO STREAM s FULL COUNT 2",
                           "XGROUP DELCONSUMER s g me"})
    CHECK(test::work_of(h, line) < 400);
  CHECK(run_line(h, "XPENDING s g").starts_with("*4\r\n:900\r\n"));
  run_line(h, "XGROUP DESTROY s g");
  CHECK(rows_of(h) == 1 + 920);
}

TEST_CASE("consumers that join one with a large backlog do not read that backlog") {
  SessionHarness h;
  add_entries(h, 1, 20'010);
  for (const char* line : {"XGROUP CREATE s g 0", "XREADGROUP GROUP g first COUNT 20000 STREAMS s >"})
    run_line(h, line);
  for (const char* name : {"second", "third"}) {
    run_line(h, fmt::format("XAUTOCLAIM s g {} 0 {} COUNT 1000", name, name[0] == 's' ? 0 : 1001));
    run_line(h, fmt::format("XREADGROUP GROUP g {} COUNT 1 STREAMS s >", name));
  }
  for (const char* line : {"XPENDING s g 1000 + 10 second", "XPENDING s g - + 10 first", "XINFO STREAM s FULL COUNT 2"})
    CHECK(test::work_of(h, line) < 400);
  // The first consumer passes the ids of another one once: a command that writes then indexes as many.
  std::string claim = "XCLAIM s g second 0";
  for (int id = 15'000; id < 20'000; ++id) claim += fmt::format(" {}", id);
  run_line(h, claim + " JUSTID");
  for (int step = 0; step < 3; ++step) run_line(h, "XREADGROUP GROUP g first STREAMS s 14999");
  CHECK(test::work_of(h, "XPENDING s g 15000 + 10 first") < 400);
}

TEST_CASE("XACK in a large group writes one leaf of each index, and a changed score writes no meta row") {
  SessionHarness h;
  add_entries(h, 1, 20'000);
  run_line(h, "XGROUP CREATE s g 0");
  run_line(h, "XREADGROUP GROUP g me STREAMS s >");
  CHECK(run_line(h, "XACK s g 12345") == ":1\r\n");
  CHECK(h.sink.rows.effects() == 4);  // The others are the delivery, the group and the consumer.
  for (int step = 0; step < 80; ++step) run_line(h, "XREADGROUP GROUP g other STREAMS s 0");
  CHECK(run_line(h, "XACK s g 19345") == ":1\r\n");
  CHECK(h.sink.rows.effects() == 5);  // Beside a second consumer, the first one has an index of its own.
  run_line(h, "XGROUP SETID s g 0");
  CHECK(h.sink.rows.effects() == 2);  // The write of the meta row wakes the blocked readers.
  for (int i = 0; i < 1000; ++i) run_line(h, fmt::format("ZADD z {} member:{:05}", 10 * i, i));
  CHECK(run_line(h, "ZINCRBY z 1 member:00500") == test::bulk("5001"));
  CHECK(h.sink.rows.effects() == 2);
  CHECK(h.sink.rows.effect_bytes < 400);
}

TEST_CASE("the lag of a group is what it has still to read, however the stream is trimmed") {
  SessionHarness h;
  SeededRandom random(3);
  run_line(h, "XGROUP CREATE s g 0 MKSTREAM");
  uint64_t added = 0, unread = 0;
  for (int step = 0; step < 500; ++step) {
    const uint64_t count = 1 + random.below(8);
    if (random.chance(0.5)) {
      add_entries(h, added + 1, count);
      added += count;
      unread += count;
    } else if (random.chance(0.4)) {
      run_line(h, fmt::format("XTRIM s MAXLEN {}", count - 1));
      unread = std::min(unread, count - 1);
    } else {
      run_line(h, fmt::format("XREADGROUP GROUP g c COUNT {} STREAMS s >", count));
      unread -= std::min(unread, count);
    }
    REQUIRE(field_in(run_line(h, "XINFO GROUPS s"), "lag") == fmt::format(":{}", unread));
  }
}

TEST_CASE("the stream options KEEPREF, DELREF and ACKED take every consumer group into account") {
  SessionHarness h;
  h.sink.rows.cold = GENERATE(false, true);
  add_entries(h, 1, 200);
  for (const char* line : {"XGROUP CREATE s g 0", "XGROUP CREATE s h 0", "XREADGROUP GROUP g c COUNT 9 STREAMS s >",
                           "XREADGROUP GROUP h c COUNT 6 STREAMS s >"})
    run_line(h, line);
  const auto pending_in_h = [&] { return run_line(h, "XPENDING s h").substr(4, 2); };
  CHECK(run_line(h, "XACKDEL s g ACKED IDS 4 2 3 7 10") == "*4\r\n:2\r\n:2\r\n:2\r\n:-1\r\n");
  CHECK(run_line(h, "XACKDEL s h ACKED IDS 2 2 2") == "*2\r\n:1\r\n:-1\r\n");
  CHECK(run_line(h, "XDELEX s IDS 2 4 4") == "*2\r\n:1\r\n:-1\r\n");
  CHECK(pending_in_h() == ":5");
  CHECK(run_line(h, "XDELEX s DELREF IDS 2 4 5") == "*2\r\n:-1\r\n:1\r\n");
  CHECK(pending_in_h() == ":3");
  run_line(h, "XACK s h 3");
  CHECK(run_line(h, "XTRIM s MAXLEN 0 ACKED") == ":1\r\n");
  CHECK(run_line(h, "XRANGE s - 5") == "*1\r\n*2\r\n" + test::bulk("1-0") + test::request({"f", "v"}));
  CHECK(run_line(h, "XADD s DELREF MINID 100 300 f v") == test::bulk("300-0"));
  CHECK(pending_in_h() == ":0");
  CHECK(run_line(h, "XLEN s") == ":102\r\n");
  CHECK(run_line(h, "XREAD STREAMS s +") == run_line(h, "XREAD STREAMS s 299"));
}

TEST_CASE("a consumer is inactive since it last got an entry") {
  SessionHarness h;
  for (const char* line : {"XADD s 1 f v", "XGROUP CREATE s g 0", "XGROUP CREATECONSUMER s g c"}) run_line(h, line);
  CHECK(field_in(run_line(h, "XINFO CONSUMERS s g"), "inactive") == ":-1");
  run_line(h, "XREADGROUP GROUP g c STREAMS s >");
  h.sink.rows.now += 70;
  run_line(h, "XREADGROUP GROUP g c STREAMS s 0");
  CHECK(run_line(h, "XINFO CONSUMERS s g").ends_with(":0\r\n" + test::bulk("inactive") + ":70\r\n"));
}

TEST_CASE("RESTORE takes a stream of Redis 8.8, and names a type that it does not know") {
  using namespace std::string_literals;
  const std::string id = "\0\0\0\0\0\0\0\3\0\0\0\0\0\0\0\0"s, time(8, '\0');
  // The stream is empty. Its group has a delivery that was given back, and it remembers one producer.
  const std::string stream =
      "\0\0\3\0\0\0\0\0\1"s + "\1\1g\3\0\1\1"s + id + time + "\1\0\1"s + id + "\x3c\x3c\1\1p\1\1i\3\0\1\0"s;
  SessionHarness h;
  const auto restore = [&](char type) {
    std::string payload = type + stream;
    rdb::append_version_and_crc_footer(payload, 14);
    return h({"RESTORE", "s", "0", payload, "REPLACE"});
  };
  CHECK(restore(27) == "+OK\r\n");
  CHECK(h({"XPENDING", "s", "g", "-", "+", "9", ""}).starts_with("*1\r\n*4\r\n" + test::bulk("3-0")));
  CHECK(restore(26) == "-ERR Bad data format: a pending entry has no consumer\r\n");
  CHECK(restore(40) == "-ERR Bad data format: Cairn does not know the value type 40 of RDB version 14\r\n");
}

TEST_CASE("XNACK lets any consumer claim a delivery at once, and FATAL stays the highest count") {
  SessionHarness h;
  add_entries(h, 1, 3);
  for (const char* line : {"XGROUP CREATE s g 0", "XREADGROUP GROUP g c COUNT 2 STREAMS s >"}) run_line(h, line);
  CHECK(run_line(h, "XNACK s g SILENT IDS 2 1 3") == ":1\r\n");
  CHECK(run_line(h, "XNACK s g FATAL IDS 1 3 FORCE") == ":1\r\n");
  CHECK(run_line(h, "XCLAIM s g d 1000000 1 2 JUSTID") == "*1\r\n" + test::bulk("1-0"));
  CHECK(run_line(h, "XPENDING s g 1 1 1").ends_with(":0\r\n"));
  run_line(h, "XCLAIM s g d 0 3");
  CHECK(run_line(h, "XPENDING s g 3 3 1 d").ends_with(":9223372036854775807\r\n"));
  CHECK(run_line(h, "XNACK s g FAIL IDS 2 1") == "-ERR number of IDs doesn't match numids\r\n");
}

TEST_CASE("a poll that finds nothing creates its consumer, and then writes only every three seconds") {
  SessionHarness h;
  run_line(h, "XGROUP CREATE s g 0 MKSTREAM");
  for (int poll = 0; poll < 70; ++poll, h.sink.rows.now += 100) {
    const auto before = h.sink.rows.rows();
    CHECK(run_line(h, "XREADGROUP GROUP g c STREAMS s >") == "*-1\r\n");
    CHECK((h.sink.rows.rows() != before) == (poll % 30 == 0));
    const std::string consumers = run_line(h, "XINFO CONSUMERS s g");
    CHECK(field_in(consumers, "idle") == fmt::format(":{}", poll % 30 * 100));
    CHECK(field_in(consumers, "inactive") == ":-1");
  }
}

TEST_CASE("CLAIM searches a large group again only when an entry can be idle, and starves none") {
  SessionHarness h;
  add_entries(h, 1, 400);
  run_line(h, "XGROUP CREATE s g 0");
  run_line(h, "XREADGROUP GROUP g old STREAMS s >");
  const auto claim = [&] { return run_line(h, "XREADGROUP GROUP g new COUNT 10 CLAIM 500 STREAMS s >"); };
  CHECK(claim() == "*-1\r\n");
  const size_t first_read = h.sink.rows.read_bytes;
  h.sink.rows.now += 499;
  CHECK(claim() == "*-1\r\n");
  CHECK(h.sink.rows.read_bytes * 10 < first_read);

  run_line(h, "XCLAIM s g old 0 7 IDLE 900");
  CHECK(claim().contains(test::bulk("7-0")));
  h.sink.rows.now += 1;
  for (int poll = 0; poll < 41; ++poll, h.sink.rows.now += 500) CHECK(claim().contains("*10\r\n"));
  CHECK(run_line(h, "XPENDING s g - + 1 old") == "*0\r\n");
}

TEST_CASE("CLAIM returns the longest idle entries before new ones, and passes any number of deleted ones") {
  SessionHarness h;
  add_entries(h, 1, 603);
  run_line(h, "XGROUP CREATE s g 0");
  run_line(h, "XREADGROUP GROUP g old COUNT 603 STREAMS s >");
  for (int id = 2; id < 602; ++id) run_line(h, fmt::format("XDEL s {}", id));
  h.sink.rows.now += 500;
  run_line(h, "XCLAIM s g old 0 1");
  run_line(h, "XCLAIM s g old 0 603 IDLE 900");
  add_entries(h, 604, 2);
  h.sink.rows.cold = GENERATE(false, true);
  if (h.sink.rows.cold) h.sink.rows.cool();
  const auto entry = [](const char* id, int idle, int count) {
    return fmt::format("*4\r\n{}{}:{}\r\n:{}\r\n", test::bulk(id), test::request({"f", "v"}), idle, count);
  };
  CHECK(run_line(h, "XREADGROUP GROUP g new COUNT 3 CLAIM 500 STREAMS s >") ==
        "*1\r\n*2\r\n$1\r\ns\r\n*3\r\n" + entry("603-0", 900, 2) + entry("602-0", 500, 1) + entry("604-0", 0, 0));
  CHECK(run_line(h, "XPENDING s g - + 9 new").starts_with("*3\r\n"));
}

}  // namespace
}  // namespace cairn::server
