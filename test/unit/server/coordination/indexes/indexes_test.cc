// Secondary indexes in a quiet cluster.
#include <catch2/catch.hpp>

#include "server/node/node_admin.h"
#include "sharding/key_encoding.h"
#include "storage/tablet/tablet.h"
#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

struct Indexed : test::QuietRange {
  Indexed()
      : QuietRange([](size_t /*node*/, NodeOptions& options) {
          options.balance = false;
          options.ranges = 4;
        }) {
    h.run_for(3 * kSecond);
  }
  Session& any_client() { return client(*nodes.at(GENERATE(0U, 1U, 2U))); }
  Words pipeline(Session& session, const Commands& commands) {
    send(session, commands);
    return replies(session, commands.size());
  }
  void create(Session& session, const Words& scope, const Words& schema) {
    Words words{"FT.CREATE", "i", "PREFIX", "1", "d"};
    words.insert(words.end(), scope.begin(), scope.end());
    words.emplace_back("SCHEMA");
    words.insert(words.end(), schema.begin(), schema.end());
    REQUIRE(last_reply(session, {words}) == "+OK\r\n");
    h.run_for(3 * kSecond);
  }
  static Words count(const std::string& query) { return {"FT.SEARCH", "i", query, "LIMIT", "0", "0"}; }
  static std::string total(int hits) { return "*1\r\n:" + std::to_string(hits) + "\r\n"; }
  // Returns an HSET of the field `t` that exceeds one limit of postings. The document has the tag `7`.
  static Words large_write(const std::string& key) {
    std::string tags = "7";
    const int limit = GENERATE(0, 1, 2);
    for (int tag = 0; limit == 0 && tag < 12'000; ++tag) tags += ",t" + std::to_string(tag);
    if (limit == 1) tags += "," + std::string(1'200'000, 'x');
    return {"HSET", limit == 2 ? key + std::string(2000, 'k') : key, "t", tags};
  }
  std::string cancel_index_job() {
    const std::vector<Job> jobs = nodes[0]->node->admin().jobs();
    const auto job = std::ranges::find(jobs, Job::Kind::kIndex, &Job::kind);
    REQUIRE(job != jobs.end());
    std::string reply;
    nodes[0]->node->admin().cancel_job(*job, false, [&](std::string text) { reply = std::move(text); });
    wait([&] { return !reply.empty(); }, "the cancellation");
    h.run_for(3 * kSecond);
    return reply;
  }
  // Of one node, but for the heads.
  size_t index_rows() {
    size_t rows = 0;
    for (const auto& [id, replica] : nodes[0]->node->replicas()) {
      REQUIRE(replica->tablet().scan("", "", [&](std::string_view key, std::string_view /*value*/) {
        rows += sharding::is_index_row(key) && !key.ends_with("Ih") ? 1 : 0;
        return true;
      }));
    }
    return rows;
  }
};

TEST_CASE_METHOD(Indexed, "later commands on a key do not overtake a write that changes a global index") {
  Session& session = any_client();
  create(session, {"SCOPE", "GLOBAL"}, {"n", "NUMERIC"});
  Commands commands;
  Words expected;
  for (int n = 1; n <= 20; ++n) {
    commands.insert(commands.end(), {{"HINCRBY", "d1", "n", "1"}, {"HSTRLEN", "d1", "n"}, {"HINCRBY", "d1", "x", "1"}});
    const std::string number = ":" + std::to_string(n) + "\r\n";
    expected.insert(expected.end(), {number, n < 10 ? ":1\r\n" : ":2\r\n", number});
  }
  CHECK(pipeline(session, commands) == expected);
  CHECK(pipeline(session, {count("@n:[20 20]"), count("@n:[19 19]")}) == Words{total(1), total(0)});
}

TEST_CASE_METHOD(Indexed, "a taken unique value undoes the whole command, script or EXEC") {
  Session& session = any_client();
  create(session, {"SCOPE", "GLOBAL"}, {"u", "TAG", "UNIQUE"});
  pipeline(session, {{"HSET", "d1", "u", "a"}, {"HSET", "d2", "u", "b"}});
  const std::string taken = "-ERR unique index i: the value of u belongs to another key\r\n";
  CHECK(last_reply(session, {{"HSET", "d3", "x", "1", "u", "a"}}) == taken);
  CHECK(last_reply(session, {{"MULTI"}, {"SET", "{d3}x", "1"}, {"HSETNX", "d3", "u", "a"}, {"EXEC"}}) == taken);
  CHECK(last_reply(session, {{"EVAL", "redis.call('SET', '{d3}x', 1) redis.pcall('HSET', 'd3', 'u', 'b')", "1",
                              "d3"}}) == taken);
  CHECK(last_reply(session, {{"EXISTS", "d3", "{d3}x"}}) == ":0\r\n");
  CHECK(last_reply(session, {{"MULTI"}, {"HSET", "d1", "u", "b"}, {"HSET", "d2", "u", "a"}, {"EXEC"}}) ==
        "*2\r\n:0\r\n:0\r\n");
  CHECK(last_reply(session, {{"RENAME", "d1", "d4"}}) == "+OK\r\n");
  CHECK(last_reply(session, {{"DEL", "d4"}, {"HSET", "d5", "u", "b"}}) == ":1\r\n");
}

TEST_CASE_METHOD(Indexed, "a local index finds documents that exceed the limits of postings") {
  Session& session = client(*nodes[0]);
  const Words before = large_write("d1");
  Words after = before, across = before;
  after[1][1] = '2';
  across[1][1] = '3';
  last_reply(session, {before});
  create(session, {}, {"t", "TAG"});
  last_reply(session,
             {after, {"MULTI"}, across, {"SET", "a", "1"}, {"SET", "b", "1"}, {"EXEC"}, {"HSET", "d4", "t", "8"}});
  for (int round = 0; round < 2; ++round, h.run_for(3 * kSecond)) {
    CHECK(pipeline(session, {count("@t:{7}"), count("@t:{8}"), count("*")}) == Words{total(3), total(1), total(4)});
    CHECK(last_reply(session, {{"FT.INFO", "i"}}).contains("hash_indexing_failures\r\n:0\r\n"));
  }
  last_reply(session, {{"HSET", after[1], "t", "8"}, {"DEL", across[1]}});
  CHECK(pipeline(session, {count("@t:{7}"), count("@t:{8}")}) == Words{total(1), total(2)});
}

TEST_CASE_METHOD(Indexed, "a global index refuses every write of a document that exceeds the limits of postings") {
  Session& session = client(*nodes[0]);
  const Words write = large_write("d1");
  create(session, GENERATE(Words{"SCOPE", "GLOBAL"}, Words{"SCOPE", "GLOBAL", "ASYNC"}), {"t", "TAG"});
  REQUIRE(last_reply(session, {{"HSET", "other", "t", write[3]}}) == ":1\r\n");
  const Words script{"EVAL", "return redis.call('HSET', KEYS[1], 't', ARGV[1])", "1", write[1], write[3]};
  for (const Commands& commands : {Commands{write}, Commands{script}, Commands{{"RENAME", "other", write[1]}},
                                   Commands{{"MULTI"}, write, {"SET", "a", "1"}, {"SET", "b", "1"}, {"EXEC"}}})
    CHECK_THAT(last_reply(session, commands),
               Catch::StartsWith("-ERR the document is too large for the global index i"));
  CHECK(last_reply(session, {{"EXISTS", write[1], "a", "b"}}) == ":0\r\n");
}

TEST_CASE_METHOD(Indexed, "a global index fails if an existing document exceeds the limits of postings") {
  Session& session = client(*nodes[0]);
  last_reply(session, {large_write("d1")});
  create(session, GENERATE(Words{"SCOPE", "GLOBAL"}, Words{"SCOPE", "GLOBAL", "ASYNC"}), {"t", "TAG"});
  CHECK_THAT(last_reply(session, {count("@t:{7}")}),
             Catch::StartsWith("-ERR") && Catch::Contains("cannot take the document"));
}

TEST_CASE_METHOD(Indexed, "cancelling the job of FT.ALTER restores the index as it was") {
  Session& session = client(*nodes[0]);
  const bool is_unique = GENERATE(false, true);
  for (int n = 0; n < 3000; ++n) last_reply(session, {{"HSET", "d" + std::to_string(n), "u", std::to_string(n)}});
  is_unique ? create(session, {"SCOPE", "GLOBAL"}, {"u", "TAG", "UNIQUE"}) : create(session, {}, {"u", "TAG"});
  const auto has_job = [&] {
    return std::ranges::count(nodes[0]->node->admin().jobs(), Job::Kind::kIndex, &Job::kind) > 0;
  };
  wait([&] { return !has_job(); }, "the build");
  send(session, {{"FT.ALTER", "i", "SCHEMA", "ADD", "n", "NUMERIC"}});
  wait(has_job, "the job");
  CHECK_THAT(cancel_index_job(), !Catch::StartsWith("-"));
  CHECK(replies(session, 1) == Words{"+OK\r\n"});
  CHECK_FALSE(has_job());
  CHECK(last_reply(session, {count("@u:{17}")}) == total(1));
  CHECK(last_reply(session, {{"FT.INFO", "i"}}).contains("FT.ALTER is undone, because its job was cancelled"));
  CHECK(last_reply(session, {{"HSET", "dx", "u", "17"}}).starts_with("-ERR unique index") == is_unique);
}

TEST_CASE_METHOD(Indexed, "a recovery builds global indexes again, because they may have lost postings") {
  constexpr int kDocuments = 40;
  const auto write = [](const std::string& key, int n) {
    return Words{"HSET", key + std::to_string(n), "u", std::to_string(n)};
  };
  create(client(*nodes[0]), {"SCOPE", "GLOBAL"}, {"u", "TAG", "UNIQUE"});
  // The survivor misses the entries of the ranges that the second node leads.
  const NodeId lost_ids[] = {nodes[0]->node->identity().node, nodes[1]->node->identity().node};
  Session& writer = client(*nodes[0]);
  Commands writes;
  for (int n = 0; n < kDocuments; ++n) writes.push_back(write("d", n));
  cut_link(*nodes[1], *nodes[2]);
  pipeline(writer, writes);
  stop(*nodes[0]);
  stop(*nodes[1]);
  h.run_for(5 * kSecond);
  REQUIRE(nodes[2]->node->admin().declare_nodes_lost({lost_ids[0], lost_ids[1]}));
  Session& session = client(*nodes[2]);
  const auto is_repaired = [&] {
    const std::vector<Job> jobs = nodes[2]->node->admin().jobs();
    return std::ranges::count(jobs, Job::Kind::kIndex, &Job::kind) == 0;
  };
  wait([&] { return !is_repaired(); }, "the repair");
  Commands duplicates;
  for (int n = 0; n < kDocuments; ++n) duplicates.push_back(write("dearly", n));
  const Words early = pipeline(session, duplicates);
  h.run_for(15 * kSecond);
  REQUIRE(is_repaired());

  int survivors = 0;
  for (int n = 0; n < kDocuments; ++n) {
    if (last_reply(session, {{"EXISTS", "d" + std::to_string(n)}}) != ":1\r\n") continue;
    ++survivors;
    CHECK_THAT(early.at(static_cast<size_t>(n)), Catch::StartsWith("-"));
    CHECK(last_reply(session, {count("@u:{" + std::to_string(n) + "}")}) == total(1));
    CHECK_THAT(last_reply(session, {write("duplicate", n)}), Catch::StartsWith("-ERR unique index"));
  }
  CHECK((survivors > 0 && survivors < kDocuments));
}

TEST_CASE_METHOD(Indexed, "a unique index takes no duplicate before a node has the metadata of a recovery") {
  constexpr int kDocuments = 40;
  test::HarnessNode& untold = add_node();  // The recovery is not recorded until this node has been told.
  wait_until_ready();
  create(client(*nodes[0]), {"SCOPE", "GLOBAL"}, {"u", "TAG", "UNIQUE"});
  const std::set lost{nodes[0]->node->identity().node, nodes[1]->node->identity().node};
  Commands writes;
  for (int n = 0; n < kDocuments; ++n) writes.push_back({"HSET", "d" + std::to_string(n), "u", std::to_string(n)});
  cut_link(*nodes[1], *nodes[2]);
  pipeline(client(*nodes[0]), writes);
  stop(*nodes[0]);
  stop(*nodes[1]);
  h.run_for(5 * kSecond);
  REQUIRE(nodes[2]->node->admin().declare_nodes_lost(lost));
  h.run_for(3 * kSecond);
  test::HarnessNode& origin = GENERATE(false, true) ? untold : *nodes[2];
  for (int n = 0; n < kDocuments; ++n) {
    if (ask(*nodes[2], {"EXISTS", "d" + std::to_string(n)}) != ":1\r\n") continue;
    send(client(origin), {{"HSET", "duplicate" + std::to_string(n), "u", std::to_string(n)}});
  }
  h.run_for(3 * kSecond);
  REQUIRE(untold.node->admin().declare_nodes_lost(lost));
  h.run_for(15 * kSecond);
  CHECK(ask(*nodes[2], {"KEYS", "duplicate*"}) == "*0\r\n");
  CHECK(ask(*nodes[2], {"DBSIZE"}) != ":0\r\n");
  CHECK(ask(origin, {"HSET", "dnew", "u", "new"}) == ":1\r\n");
}

TEST_CASE_METHOD(Indexed, "a token remembers that a unique value was taken") {
  Session& session = client(*nodes[0]);
  create(session, {"SCOPE", "GLOBAL"}, {"u", "TAG", "UNIQUE"});
  pipeline(session, {{"HSET", "d1", "u", "a"}});
  const std::string taken = "-ERR unique index i: the value of u belongs to another key\r\n";
  const Commands alone{{"CAIRN.ONCE", "t", "HSET", "d2", "u", "a"}};
  const Commands across{{"MULTI"}, {"SET", "x", "1"}, {"HSET", "d3", "u", "a"}, {"CAIRN.ONCE", "t", "EXEC"}};
  for (const char* deleted : {":1\r\n", ":0\r\n"}) {
    CHECK(last_reply(session, alone) == taken);
    CHECK(last_reply(session, across) == taken);
    CHECK(last_reply(session, {{"DEL", "d1"}}) == deleted);
  }
  CHECK(last_reply(session, {{"CAIRN.SETTLE", "x", "t"}}) == taken);
  CHECK(last_reply(session, {{"EXISTS", "d2", "d3", "x"}}) == ":0\r\n");
}

TEST_CASE_METHOD(Indexed, "a dropped index leaves no rows, and neither do deleted documents") {
  Session& session = client(*nodes[0]);
  const auto fill = [&] {
    for (int n = 0; n < 300; ++n) last_reply(session, {{"HSET", "d" + std::to_string(n), "t", std::to_string(n % 7)}});
  };
  fill();
  create(session, GENERATE(Words{}, Words{"SCOPE", "GLOBAL"}, Words{"SCOPE", "GLOBAL", "ASYNC"}), {"t", "TAG"});
  CHECK(last_reply(session, {count("@t:{3}")}) == total(43));
  CHECK(index_rows() >= 900);
  for (int n = 0; n < 300; ++n) last_reply(session, {{"DEL", "d" + std::to_string(n)}});
  h.run_for(3 * kSecond);
  CHECK(index_rows() == 0);
  fill();
  REQUIRE(last_reply(session, {{"FT.DROPINDEX", "i"}}) == "+OK\r\n");
  h.run_for(3 * kSecond);
  CHECK(index_rows() == 0);
  CHECK(last_reply(session, {{"DBSIZE"}}) == ":300\r\n");
}

TEST_CASE_METHOD(Indexed, "a transaction with more documents than one turn indexes is found at once") {
  Session& session = client(*nodes[1]);
  create(session, {}, {"t", "TAG"});
  const Words got = pipeline(
      session, {{"EVAL", "for n = 1, 6000 do redis.call('HSET', 'd' .. n, 't', n % 2) end", "0"}, count("@t:{1}")});
  CHECK(got == Words{"$-1\r\n", total(3000)});
  h.run_for(3 * kSecond);
  CHECK(index_rows() == 3 * 6000);
}

TEST_CASE_METHOD(Indexed, "a backfill takes short steps only beside clients, and finds every document") {
  constexpr int kDocuments = 1000;
  Session& session = client(*nodes.at(0));
  Commands commands;
  for (int n = 0; n < kDocuments; ++n) commands.push_back({"HSET", "d{a}" + std::to_string(n), "n", "1"});
  pipeline(session, commands);
  h.frame_delay = 5 * kMillisecond;  // Without it a whole pass would take no time.
  const auto all_steps = [&] {
    uint64_t steps = 0;
    for (const auto* node : nodes) steps += node->node->data_plane().counters().indexes.steps.get();
    return steps;
  };
  create(session, {}, {"n", "NUMERIC"});
  const uint64_t alone = all_steps();
  const size_t rows = index_rows();
  REQUIRE(rows >= kDocuments);
  REQUIRE(last_reply(session, {{"FT.DROPINDEX", "i"}}) == "+OK\r\n");
  h.run_for(3 * kSecond);
  const uint64_t before = all_steps();
  send(client(*nodes.at(0)), {{"FT.CREATE", "i", "PREFIX", "1", "d", "SCHEMA", "n", "NUMERIC"}});
  for (int i = 0; i < 300; ++i) {
    pipeline(session, Commands(20, {"GET", "{a}other"}));
    h.run_for(kMillisecond);
  }
  h.run_for(3 * kSecond);
  CHECK(alone < kDocuments / 16);
  CHECK(all_steps() - before > kDocuments / 12);
  CHECK(index_rows() == rows);
  CHECK(last_reply(session, {count("@n:[1 1]")}) == total(kDocuments));
}

TEST_CASE_METHOD(Indexed, "updating an asynchronous index does not fail a WATCH of the document") {
  Session &session = any_client(), &other = client(*nodes[0]);
  create(session, {"SCOPE", "GLOBAL", "ASYNC"}, {"t", "TAG"});
  pipeline(other, {{"HSET", "d1", "t", "a"}});
  pipeline(session, {{"WATCH", "d1"}});
  h.run_for(kSecond);  // its term is published
  CHECK(last_reply(session, {{"MULTI"}, {"HLEN", "d1"}, {"EXEC"}}) == "*1\r\n:1\r\n");
  CHECK(last_reply(session, {count("@t:{a}")}) == total(1));
}

TEST_CASE_METHOD(Indexed, "the long text of an inline hash gets a digest, and its changes are still indexed") {
  Session& session = client(*nodes[0]);
  create(session, {"SCOPE", "LOCAL"}, {"t", "TEXT"});
  const std::string blanks(2000, ' ');
  REQUIRE(last_reply(session, {{"HSET", "d1", "t", "first" + blanks}, {"HINCRBY", "d1", "n", "1"}}) == ":1\r\n");
  h.run_for(kSecond);
  size_t digests = 0;
  for (const auto& [id, replica] : nodes[0]->node->replicas()) {
    REQUIRE(replica->tablet().scan("", "", [&](std::string_view key, std::string_view value) {
      digests += sharding::is_index_row(key) && value.starts_with('J') && value.contains("first") ? 1 : 0;
      return true;
    }));
  }
  CHECK(digests == 1);
  REQUIRE(last_reply(session, {{"HSET", "d1", "t", "other" + blanks}}) == ":0\r\n");
  CHECK(pipeline(session, {count("first"), count("other")}) == Words{total(0), total(1)});
}

TEST_CASE_METHOD(Indexed, "FLUSHDB drops an index that its node has not heard of yet") {
  test::HarnessNode& system_leader = *find_leader(RangeId{0});
  test::HarnessNode& lagging = *nodes[&system_leader == nodes[0] ? 1 : 0];
  Session &creator = client(system_leader), &flusher = client(lagging);
  cut_link(system_leader, lagging);
  create(creator, {}, {"t", "TAG"});
  REQUIRE(lagging.node->directory().indexes({}).record.find("i") == nullptr);
  send(flusher, {{"FLUSHDB"}});
  h.run_for(kSecond);
  heal_link(system_leader, lagging);
  REQUIRE(receive(flusher) == "+OK\r\n");
  CHECK(ask(creator, {"FT._LIST"}) == "*0\r\n");
}

}  // namespace
}  // namespace cairn::server
