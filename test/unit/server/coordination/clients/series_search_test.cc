// TS.MRANGE and its kin on whole nodes.
#include <fmt/format.h>

#include <catch2/catch.hpp>
#include <sstream>

#include "server/cluster/wire/requests.h"
#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {

// Pages are small, so that a few hundred keys need many.
struct SearchCluster : test::TestCluster {
  SearchCluster() : TestCluster([](size_t, NodeOptions& options) { options.replica.first_page_rows = 7; }) {}

  // The reply has blanks in place of its line ends, and no lengths of strings.
  std::string say(const std::string& line) {
    std::vector<std::string> argv;
    std::istringstream words(line);
    for (std::string word; words >> word;) argv.push_back(word);
    std::istringstream reply(ask(session, argv));
    std::string text;
    for (std::string part; std::getline(reply, part);) {
      if (!part.starts_with('$') || part.starts_with("$-1"))
        text += (text.empty() ? "" : " ") + part.substr(0, part.size() - 1);
    }
    return text;
  }
  void order(const Request& request) {
    const std::string reply = submit(request);
    INFO(reply);
    REQUIRE(!reply.starts_with('-'));
  }
  KeyspaceId create(KeyspaceRecord record) {
    record.name = "other";
    record.number = 1;
    record.ranges = 1;
    order({.kind = Request::Kind::kCreateKeyspace, .text = record.encode()});
    h.run_for(5 * kSecond);
    return *nodes[0]->node->directory().keyspace_named("other");
  }
  // The result is the reply of TS.QUERYINDEX to these series, among which lie other keys.
  std::string fill(const std::string& prefix, size_t count) {
    std::string commands, keys = fmt::format("*{}", count), replies;
    for (size_t i = 0; i < count; ++i) {
      const std::string key = fmt::format("{}{:04}", prefix, i);
      commands +=
          test::request({"TS.ADD", key, "1", "1", "LABELS", "all", "yes"}) + test::request({"SET", key + "x", "v"});
      keys += " " + key;
    }
    session.on_input(commands);
    REQUIRE(h.run_until([&] { return (replies += take(session)).size() >= count * 9; }));
    REQUIRE(!replies.contains('-'));
    return keys;
  }
  std::span<const sharding::RangeMap::Span> spans(KeyspaceId id) {
    return nodes[0]->node->directory().range_map().spans(id);
  }
  // Searches follow each other without a pause, from before the order until it is carried out.
  void search_during(const Request& request, KeyspaceId keyspace, const std::string& keys) {
    const size_t before = spans(keyspace).size();
    nodes[0]->node->admin().submit_operator_request(request, false, [](const std::string&) {});
    for (int left = 3000; spans(keyspace).size() == before; --left) {
      REQUIRE(left > 0);
      REQUIRE(say("TS.QUERYINDEX all=yes") == keys);
      if (left % 4 == 0) h.run_for(10 * kMillisecond);
    }
    REQUIRE(say("TS.QUERYINDEX all=yes") == keys);
  }

  Session& session = client(*nodes[1]);
};

TEST_CASE("searches of series filter, label and group, in both protocols", "[series]") {
  SearchCluster c;
  for (const char* line : {"TS.ADD a 10 1 LABELS t x room hall", "TS.ADD a 20 2", "TS.ADD b 20 5 LABELS t x room hall",
                           "TS.ADD c 30 7 LABELS t y room attic", "TS.CREATE d LABELS t x", "SET e v"})
    REQUIRE(!c.say(line).starts_with('-'));
  const std::vector<std::pair<std::string, std::string>> cases{
      {"TS.QUERYINDEX t=(x,y)", "*4 a b c d"},
      {"TS.QUERYINDEX t=x room=", "*1 d"},
      {"TS.QUERYINDEX t=(x,'y') room!= room!=hall", "*1 c"},
      {"TS.QUERYINDEX t=x room!=(hall,attic)", "*1 d"},
      {"TS.QUERYINDEX t=()", "*0"},
      {"TS.QUERYINDEX t!=x room=", "-ERR TSDB: please provide at least one matcher"},
      {"TS.QUERYINDEX t=(x", "-ERR TSDB: failed parsing labels"},
      {"TS.MGET SELECTED_LABELS room FILTER t=x room=", "*1 *3 d *1 *2 room $-1 *0"},
      {"TS.MRANGE - + WITHLABELS FILTER t=y", "*1 *3 c *2 *2 t y *2 room attic *1 *2 :30 +7"},
      {"TS.MREVRANGE - + COUNT 1 FILTER t=x", "*3 *3 a *0 *1 *2 :20 +2 *3 b *0 *1 *2 :20 +5 *3 d *0 *0"},
      {"TS.MRANGE - + WITHLABELS FILTER t=x GROUPBY room REDUCE sum",
       "*1 *3 room=hall *3 *2 room hall *2 __reducer__ sum *2 __source__ a,b *2 *2 :10 +1 *2 :20 +7"},
      {"TS.MREVRANGE - + COUNT 1 FILTER t=x GROUPBY room REDUCE min", "*1 *3 room=hall *0 *1 *2 :20 +2"},
      {"TS.MRANGE - + FILTER t=x GROUPBY room REDUCE twa", "-ERR TSDB: invalid reducer type"},
      {"TS.MRANGE - + t=x", "-ERR TSDB: unknown option 't=x'"},
      {"TS.MRANGE - + WITHLABELS", "-ERR TSDB: missing FILTER argument"},
      {"TS.MRANGE 0 10 SELECTED_LABELS t EXCLUDEEMPTY FILTER t=x", "*1 *3 a *1 *2 t x *1 *2 :10 +1"},
      {"TS.MRANGE - + AGGREGATION max,count 100 FILTER t=y", "*1 *3 c *0 *1 *3 :0 +7 +1"},
      {"TS.MRANGE - + AGGREGATION max,min 1 FILTER t=x GROUPBY room REDUCE sum",
       "-ERR TSDB: GROUPBY takes only one aggregator"},
      {"MULTI", "+OK"},
      {"TS.MGET FILTER t=x", "-ERR TS.MGET concerns all ranges and cannot be part of a transaction"},
      {"DISCARD", "+OK"}};
  for (const auto& [line, reply] : cases) CHECK(c.say(line) == reply);
  CHECK_THAT(c.ask(c.session, {"EVAL", "return redis.call('TS.QUERYINDEX', 't=x')", "0"}),
             Catch::Contains("cannot run in a script"));
  c.say("HELLO 3");
  CHECK(c.say("TS.QUERYINDEX t=y") == "~1 c");
  CHECK(c.say("TS.MGET WITHLABELS FILTER t=y") == "%1 c *2 %2 t y room attic *2 :30 ,7");
  CHECK(c.say("TS.MRANGE - + AGGREGATION max 100 FILTER t=y") == "%1 c *3 %0 %1 aggregators *1 max *1 *2 :0 ,7");
  CHECK(c.say("TS.MRANGE 20 + WITHLABELS FILTER t=x GROUPBY room REDUCE avg") ==
        "%1 room=hall *4 %1 room hall %1 reducers *1 avg %1 sources *2 a b *1 *2 :20 ,3.5");
}

TEST_CASE("a search finds each series once while ranges split and merge", "[series]") {
  SearchCluster c;
  const bool ordered = GENERATE(false, true);
  KeyspaceRecord record;
  record.sharding = Sharding::kRange;
  record.rules = {{.prefix = "m:"}};
  const KeyspaceId keyspace = ordered ? c.create(record) : KeyspaceId{};
  const std::string keys = c.fill("m:", 200);
  const RangeId range = c.spans(keyspace)[0].range;
  c.search_during({.kind = Request::Kind::kSplit, .range = range, .text = ordered ? "m:0100" : ""}, keyspace, keys);
  c.h.run_for(3 * kSecond);
  c.search_during({.kind = Request::Kind::kMerge, .range = range}, keyspace, keys);
}

TEST_CASE("a search sees the writes before it in a pipeline, and only keys that its client can name", "[series]") {
  SearchCluster c;
  KeyspaceRecord record;
  record.rules = {{.prefix = "m:"}};
  c.create(record);
  for (const char* line : {"SELECT 1", "TS.CREATE hidden LABELS t x", "SELECT 0"}) REQUIRE(c.say(line) == "+OK");
  c.session.on_input(test::request({"TS.CREATE", "m:1", "LABELS", "t", "x"}) +
                     test::request({"TS.CREATE", "z", "LABELS", "t", "x"}) + test::request({"TS.QUERYINDEX", "t=x"}) +
                     test::request({"DEL", "z"}));
  c.h.run_for(kSecond);
  CHECK(c.take(c.session) == "+OK\r\n+OK\r\n*2\r\n$3\r\nm:1\r\n$1\r\nz\r\n:1\r\n");
  c.say("SELECT 1");
  CHECK(c.say("TS.QUERYINDEX t=x") == "*2 hidden m:1");
}

TEST_CASE("a search fails if a range has no leader", "[series]") {
  SearchCluster c;
  KeyspaceRecord record;
  record.replication_factor = 1;
  record.rules = {{.prefix = "m:"}};
  const RangeId range = c.spans(c.create(record))[0].range;
  c.fill("a", 10);
  const auto holder = std::ranges::find_if(c.nodes, [&](auto* n) { return n->node->replicas().contains(range); });
  Session& other = c.client(**(holder == c.nodes.begin() ? holder + 1 : c.nodes.begin()));
  REQUIRE_THAT(c.ask(other, {"TS.QUERYINDEX", "all=yes"}), Catch::StartsWith("*10"));
  for (const test::HarnessNode* node : c.nodes) {
    c.h.cut.insert({node->options.addresses.peer, (*holder)->options.addresses.peer});
    c.h.cut.insert({(*holder)->options.addresses.peer, node->options.addresses.peer});
  }
  c.h.run_for(5 * kSecond);
  CHECK(c.ask(other, {"TS.GET", "a0000"}) == "*2\r\n:1\r\n+1\r\n");
  CHECK_THAT(c.ask(other, {"TS.QUERYINDEX", "all=yes"}), Catch::StartsWith("-CLUSTERDOWN"));
}

}  // namespace
}  // namespace cairn::server
