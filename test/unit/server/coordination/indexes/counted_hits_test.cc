// Queries that count the hits beyond their LIMIT by postings. BYSCAN reads every document, and is the reference.
#include <catch2/catch.hpp>

#include "base/random.h"
#include "server/commands/index/index_rows.h"
#include "storage/tablet/tablet.h"
#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

struct CountedHits : test::QuietRange {
  static constexpr int kRanges = 2;

  CountedHits()
      : QuietRange([](size_t /*node*/, NodeOptions& options) {
          options.balance = false;
          options.ranges = kRanges;
        }) {
    h.run_for(3 * kSecond);
  }
  Words run_all(const Commands& commands) {
    send(session, commands);
    return replies(session, commands.size());
  }
  std::string run(const Words& command) { return run_all({command}).front(); }
  void create(Words words = {}) {
    words.insert(words.begin(), {"FT.CREATE", "i", "PREFIX", "1", "d"});
    words.insert(words.end(), {"SCHEMA", "t", "TAG", "INDEXMISSING", "n", "NUMERIC", "w", "TEXT"});
    REQUIRE(run(words) == "+OK\r\n");
  }
  // Every second document has the tag `even`.
  void load(int documents, const std::string& prefix = "d") {
    Commands commands;
    for (int n = 0; n < documents; ++n)
      commands.push_back({"HSET", prefix + std::to_string(n), "t", n % 2 == 0 ? "even" : "odd", "n",
                          std::to_string(n * 7919 % documents), "w", n % 3 == 0 ? "red wine" : "wine red"});
    run_all(commands);
  }
  static Words search(const Words& query) {
    Words words{"FT.SEARCH", "i"};
    words.append_range(query);
    return words;
  }
  static Words by_scan(Words words) {
    words.emplace_back("BYSCAN");
    return words;
  }
  // Checks the reply of the query, and returns how many documents the ranges have read for it.
  int documents_read_by(const Words& query) {
    CAPTURE(query);
    CHECK(run(search(query)) == run(by_scan(search(query))));
    Words words{"FT.PROFILE", "i", "SEARCH", "QUERY"};
    words.append_range(query);
    const std::string profile = run(words), label = "\r\ndocuments\r\n:";
    int documents = 0;
    for (size_t at = profile.find(label); at != std::string::npos; at = profile.find(label, at + 1))
      documents += std::stoi(profile.substr(at + label.size()));
    return documents;
  }
  bool is_built() { return run({"FT.INFO", "i"}).contains("\r\nindexing\r\n:0\r\n"); }

  Session& session = client(*nodes[0]);
};

TEST_CASE_METHOD(CountedHits, "counted hits: a query reads little more than the documents that it returns") {
  const bool is_index_first = GENERATE(false, true);
  if (is_index_first) create();
  load(6000);
  if (!is_index_first) create();
  h.run_for(3 * kSecond);
  for (const char* query : {"@t:{even}", "*", "@t:{ev*|odd}", "@n:[100 (4000]", "@t:{odd} wine @n:[0 5000]"}) {
    CHECK(documents_read_by({query}) <= 20 * kRanges);  // Each page reads its best 10.
    CHECK(documents_read_by({query, "LIMIT", "0", "0"}) == 0);
    for (const char* direction : {"ASC", "DESC"}) CHECK(documents_read_by({query, "SORTBY", "n", direction}) < 600);
  }
  CHECK(documents_read_by({"*", "LIMIT", "150", "10"}) < 2000);
  // Postings know neither the order of words nor that of texts.
  CHECK(documents_read_by({"\"red wine\""}) == 6000);
  CHECK(documents_read_by({"@t:{even}", "SORTBY", "w"}) == 3000);
}

TEST_CASE_METHOD(CountedHits, "counted hits: the lists of a conjunction may be longer than one batch") {
  create();
  load(5000, "d{one slot}");
  CHECK(documents_read_by({"@t:{even} wine"}) < 300);  // A batch behind an empty segment is read.
  documents_read_by({"@t:{even} @n:[0 4000]"});
  documents_read_by({"@n:[0 4000]"});
  documents_read_by({"wine", "SORTBY", "n", "DESC"});
}

TEST_CASE_METHOD(CountedHits, "counted hits: a document with a TTL is read only shortly before it expires") {
  create();
  load(1000);
  Commands commands;
  for (int n = 0; n < 1000; ++n) commands.push_back({"EXPIRE", "d" + std::to_string(n), n < 100 ? "1" : "3600"});
  run_all(commands);
  CHECK(documents_read_by({"*", "LIMIT", "0", "0"}) == 100);
  for (int n = 0; n < 100; ++n) {
    run({"PEXPIRE", "d" + std::to_string(100 + n), "1"});
    h.run_for(2 * kMillisecond);  // The leader has not deleted the key yet.
    CHECK(run(search({"*", "LIMIT", "0", "0"})) == "*1\r\n:" + std::to_string(999 - n) + "\r\n");
  }
}

TEST_CASE_METHOD(CountedHits, "counted hits: a page ends in time if its best hits are large") {
  create();
  load(600);
  for (int n = 0; n < 30; ++n) run({"HSET", "d-" + std::to_string(n), "t", "even", "x", std::string(200'000, 'x')});
  documents_read_by({"@t:{even}", "LIMIT", "0", "25"});
}

TEST_CASE_METHOD(CountedHits, "counted hits: random writes leave the count and the order of a scan") {
  const uint64_t seed = GENERATE(1U, 2U, 3U);
  CAPTURE(seed);
  SeededRandom random(seed);
  const auto one_of = [&](const Commands& all) { return all[random.below(all.size())]; };
  const auto any_key = [&] {  // A few segments have most keys. A zero byte is escaped in postings.
    return "d{" + std::to_string(random.below(3)) + "}" + std::string(random.below(2), '\0') +
           std::to_string(random.below(30));
  };
  std::string many_tags = "even";
  for (int tag = 0; tag < 10'001; ++tag) many_tags += ",t" + std::to_string(tag);
  const std::string long_tag(254, 'e');
  seed == 3 ? create({"FILTER", "!exists(@hidden)"}) : create();
  load(200);
  for (int round = 0; round < 150; ++round) {
    Commands commands;
    for (int write = 0; write < 6; ++write) {
      const std::string key = any_key(), number = std::to_string(static_cast<int>(random.below(9)) - 4);
      const std::string ms = std::to_string(1 + random.below(50));
      commands.push_back(random.chance(0.5)
                             ? Words{"HSET", key, "t", random.chance(0.5) ? "even" : "odd", "n", number, "w", "wine"}
                             : one_of({{"HSET", key, "n", "no number"},
                                       {"HSET", key, "t", random.chance(0.1) ? many_tags : long_tag + number},
                                       {"HSET", key, "w", "wine" + std::string(2000, ' ')},
                                       {"HSET", key, "hidden", "1"},
                                       {"HDEL", key, "t", "hidden"},
                                       {"HDEL", key, "n"},
                                       {"SET", key, "text"},
                                       {"DEL", key, any_key()},
                                       {"RENAME", key, any_key()},
                                       {"PEXPIRE", key, ms},
                                       {"EXPIRE", key, "3600"},
                                       {"PERSIST", key},
                                       {"HPEXPIRE", key, random.chance(0.7) ? ms : "3600000", "FIELDS", "1", "t"},
                                       {"HPEXPIRE", key, ms, "FIELDS", "1", "n"}}));
    }
    run_all(commands);
    if (round % 50 == 49) std::ranges::for_each(nodes, [&](auto* node) { replica(*node).tablet().flush(); });
    h.run_for(51 * kMillisecond);
    Words query = one_of({{"*"},
                          {"@t:{even}"},
                          {"@t:{even|odd} wine"},
                          {"ismissing(@t)", "DIALECT", "2"},
                          {"@t:{e*}"},
                          {"@t:{" + long_tag + "1*}"},
                          {"@n:[-2 (3]"},
                          {"@n:[0 +inf] @t:{odd}"},
                          {"wine -@t:{odd}"}});
    query.append_range(one_of({{}, {}, {"SORTBY", "n"}, {"SORTBY", "n", "DESC"}}));
    query.append_range(one_of({{"LIMIT", "0", "0"}, {"LIMIT", "0", "1"}, {"LIMIT", "2", "3"}, {"LIMIT", "33", "2"}}));
    CAPTURE(round, query);
    const Words got = run_all({search(query), by_scan(search(query))});
    REQUIRE(got[0].starts_with('*'));
    REQUIRE(got[0] == got[1]);
  }
}

TEST_CASE("counted hits: a search between the parts of a large log entry misses no document") {
  test::QuietRange c([](size_t node, NodeOptions& options) {
    test::QuietRange::small_limits(node, options);
    options.replica.applied_whole_max = options.replica.applied_at_once_max = 64;
    options.replica.operations_at_once = 1;
  });
  Session &writer = c.client(c.leader()), &reader = c.client(c.leader());
  REQUIRE(c.ask(writer, {"FT.CREATE", "i", "PREFIX", "1", "d", "SCHEMA", "n", "NUMERIC"}) == "+OK\r\n");
  for (int n = 0; n < 20; ++n) c.ask(writer, {"HSET", "d" + std::to_string(n), "n", "1"});
  c.h.run_for(3 * kSecond);
  for (int round = 0; round < 5; ++round) {
    c.send(writer,
           {test::QuietRange::long_script("for i = 0, 19 do redis.call('HINCRBY', 'd' .. i, 'n', 1) end", "k")});
    while (c.take(writer).empty())
      REQUIRE(c.ask(reader, {"FT.SEARCH", "i", "@n:[0 9]", "LIMIT", "0", "0"}) == "*1\r\n:20\r\n");
    for (int search = 0; search < 100; ++search)
      REQUIRE(c.ask(reader, {"FT.SEARCH", "i", "@n:[0 9]", "LIMIT", "0", "0"}) == "*1\r\n:20\r\n");
  }
}

TEST_CASE("counted hits: a segment that an earlier release has built promises no doubt terms") {
  const indexing::Head old = indexing::Head::decode(
      "I\x02\x05"
      "cursor");
  CHECK((old.built == 2 && old.version == 5 && old.cursor == "cursor"));
  CHECK_FALSE(old.knows_doubts_of(2));
  const indexing::Head later = indexing::Head::decode(indexing::Head{3, 6, "cursor", 3}.encode());
  CHECK((later.built == 3 && later.version == 6 && later.cursor == "cursor"));
  CHECK_FALSE(later.knows_doubts_of(2));
  CHECK(later.knows_doubts_of(3));
}

TEST_CASE_METHOD(CountedHits, "index build: an index on no keys is built when its creation returns") {
  create(GENERATE(Words{}, Words{"SCOPE", "GLOBAL", "ASYNC"}));
  CHECK(is_built());
}

TEST_CASE_METHOD(CountedHits, "index build: a backfill does not yield to the queries that wait for it") {
  constexpr int kDocuments = 3000;
  load(kDocuments);
  h.frame_delay = 5 * kMillisecond;  // Without it a whole pass would take no time.
  Session& creator = client(*nodes[0]);
  send(creator, {{"FT.CREATE", "i", "SCHEMA", "t", "TAG"}});
  while (!is_built()) run(search({"@t:{even}"}));
  uint64_t steps = 0;
  for (const auto* node : nodes) steps += node->node->data_plane().counters().indexes.steps.get();
  CHECK(steps < kDocuments / 24);
}

}  // namespace
}  // namespace cairn::server
