// Numbers, confirmations and removals of prefix rules, and key moves that are large in some way.
#include <catch2/catch.hpp>

#include "server/cluster/planner/advice.h"
#include "server/cluster/planner/grants.h"
#include "server/cluster/planner/planner_facts.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/wire/requests.h"
#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {

// The directory of one node, in which what is granted is applied at once.
struct RuleDirectory {
  explicit RuleDirectory(uint32_t level = kBuildLevel) {
    const NodeRecord node{NodeId{1}, std::string(16, 'n'), {}};
    REQUIRE(directory.apply(node_row_key(node.id), node.encode()));
    std::string range;
    sharding::encode(range, sharding::make_slot_range({1}, "default", {}, 0, 16383, {{node.id, {1}}}));
    REQUIRE(directory.apply(range_row_key({1}), range));
    set_level(level);
    facts.self = node.id;
    facts.directory = &directory;
    facts.settings = &settings;
    facts.ranges = &reports;
  }
  void set_level(uint32_t level) {
    ClusterRecord cluster = directory.cluster().value_or(ClusterRecord{.uuid = std::string(16, 'u'), .ranges = 1});
    cluster.level = level;
    REQUIRE(directory.apply(cluster_row_key(), cluster.encode()));
  }
  // Returns the reason of a refusal, or nothing.
  std::string ask(Request::Kind kind, const KeyspaceRecord& wanted) {
    const Result<DirectoryChange> change = plan_operator_request({.kind = kind, .text = wanted.encode()}, facts);
    if (!change) return change.error().message;
    if (change->cluster) REQUIRE(directory.apply(cluster_row_key(), change->cluster->encode()));
    for (const auto& [id, record] : change->keyspaces)
      REQUIRE(directory.apply(keyspace_row_key(id), record.value_or(KeyspaceRecord()).encode()));
    return {};
  }
  const KeyspaceRecord& create(const std::string& name, uint32_t number, const std::vector<PrefixRule>& rules = {}) {
    REQUIRE(ask(Request::Kind::kCreateKeyspace,
                {.strategy = {}, .name = name, .number = number, .ranges = 1, .rules = rules})
                .empty());
    return named(name);
  }
  const KeyspaceRecord& named(const std::string& name) const {
    return directory.keyspace(directory.keyspace_named(name).value_or(KeyspaceId()));
  }
  std::vector<std::string> warnings() const {
    std::vector<std::string> names;
    for (const HealthMessage& warning : prefix_rule_warnings(directory)) names.emplace_back(warning.name);
    return names;
  }

  Directory directory;
  config::NodeSettings settings;
  FactsByRange reports;
  PlannerFacts facts;
};

struct RuledCluster : test::TestCluster {
  explicit RuledCluster(uint32_t ranges = 2, bool is_whole = false)
      : TestCluster([ranges, is_whole](size_t /*node*/, NodeOptions& options) {
          options.ranges = ranges;
          options.whole = is_whole;
          options.balance = false;
        }) {}

  void order(Request::Kind kind, const KeyspaceRecord& record) {
    REQUIRE_THAT(submit({.kind = kind, .text = record.encode()}), Catch::StartsWith("+"));
    h.run_for(3 * kSecond);
  }
  const KeyMoves& moves() const { return first_running().directory().key_moves(); }
  void begin_job(Request::Kind kind, const KeyspaceRecord& record) {
    const KeyMoveOrder job{false, record.encode()};
    REQUIRE_THAT(submit({.kind = kind, .serial = moves().last_serial + 1, .text = job.encode()}),
                 Catch::StartsWith("+"));
  }
  KeyMoves::Ended await_job(Duration limit = 30 * kSecond) {
    wait([&] { return !moves().running; }, "the end of the job", limit);
    h.run_for(kSecond);
    return moves().ended.back();
  }

  const KeyspaceRecord pages{.strategy = {}, .name = "pages", .ranges = 1, .rules = {{"page:"}}};
  const KeyspaceRecord way_back{.strategy = {}, .name = "default", .rules = {{"page:"}}};
};

TEST_CASE("a keyspace gets a number below 16 only if it asks for one") {
  RuleDirectory cluster;
  CHECK(cluster.create("first", 0).number == 16);
  CHECK(cluster.create("chosen", 3).number == 3);
  CHECK(cluster.create("last", 65535).number == 65535);
  CHECK(cluster.create("again", 0).number == 17);
}

TEST_CASE("the status warns of a prefix rule in a database of applications, until its keyspace is renumbered") {
  RuleDirectory cluster;
  cluster.create("plain", 2);
  cluster.create("taken", 20);
  CHECK(cluster.warnings().empty());
  cluster.create("orders", 1, {{"order:"}});
  CHECK(cluster.warnings() == std::vector<std::string>{"prefix_keyspace_number"});
  const auto renumber = [&](const char* name, uint32_t number) {
    return cluster.ask(Request::Kind::kRenumberKeyspace, {.strategy = {}, .name = name, .number = number});
  };
  CHECK_THAT(renumber("orders", 5), Catch::Contains("belong to applications"));
  CHECK_THAT(renumber("orders", 20), Catch::Contains("taken has the number"));
  CHECK_THAT(renumber("taken", 0), Catch::Contains("only the numbers below 16"));
  CHECK_THAT(renumber("plain", 0), Catch::Contains("has no prefix rule"));
  CHECK_THAT(renumber("default", 0), Catch::Contains("stays"));
  cluster.set_level(kOldestLevel);
  CHECK_THAT(renumber("orders", 0), Catch::Contains("needs level"));
  cluster.set_level(kBuildLevel);
  CHECK(renumber("orders", 0).empty());
  CHECK(cluster.named("orders").number == 21);
  CHECK(cluster.warnings().empty());
}

TEST_CASE("a prefix rule from before level 34 is unconfirmed, also when a restore brings it back") {
  RuleDirectory cluster(kOldestLevel);
  const KeyspaceRecord old = cluster.create("old", 0, {{"old:"}});
  CHECK_FALSE(old.rules.at(0).is_confirmed);
  CHECK(cluster.warnings().empty());
  CHECK_THAT(cluster.ask(Request::Kind::kConfirmPrefixes, old), Catch::Contains("needs level"));

  cluster.set_level(kBuildLevel);
  KeyspaceRecord more = old;
  more.rules = {{"new:"}};
  REQUIRE(cluster.ask(Request::Kind::kChangeKeyspace, more).empty());
  CHECK_FALSE(cluster.named("old").rules.at(0).is_confirmed);
  CHECK(cluster.named("old").rules.at(1).is_confirmed);
  CHECK(cluster.warnings() == std::vector<std::string>{"prefix_unconfirmed"});
  CHECK(cluster.ask(Request::Kind::kConfirmPrefixes, old).empty());
  CHECK(cluster.named("old").rules.at(0).is_confirmed);
  CHECK(cluster.warnings().empty());

  const auto kActive = PrefixRule::State::kActive;
  const KeyspaceRecord& restored =
      cluster.create("restored", 0, {{"a:", {}, kActive, false}, {"b:", {}, kActive, true}});
  CHECK_FALSE(restored.rules.at(0).is_confirmed);
  CHECK(restored.rules.at(1).is_confirmed);
}

TEST_CASE("a connection that has selected a number stays with it when its keyspace is renumbered") {
  RuledCluster cluster;
  KeyspaceRecord record = cluster.pages;
  record.number = 1;
  record.replication.protocol = GENERATE(consensus::Protocol::kRaft, consensus::Protocol::kQuorum);
  cluster.order(Request::Kind::kCreateKeyspace, record);
  Session &shop = cluster.client(*cluster.nodes[1]), &other = cluster.client(*cluster.nodes[2]);
  REQUIRE(cluster.ask(shop, {"SET", "page:1", "x"}) == "+OK\r\n");
  REQUIRE(cluster.last_reply(other, {{"SELECT", "1"}, {"EXISTS", "page:1"}}) == ":1\r\n");
  cluster.order(Request::Kind::kRenumberKeyspace, {.strategy = {}, .name = "pages"});
  CHECK(cluster.ask(other, {"FLUSHDB"}) == "+OK\r\n");
  CHECK(cluster.last_reply(other, {{"SET", "own", "1"}, {"DBSIZE"}}) == ":1\r\n");
  CHECK(cluster.ask(shop, {"EXISTS", "page:1"}) == ":1\r\n");
  CHECK(cluster.last_reply(other, {{"SELECT", "16"}, {"EXISTS", "page:1", "own"}}) == ":1\r\n");
  for (test::HarnessNode* node : cluster.nodes) {
    for (const auto& [id, replica] : node->node->replicas()) {
      if (replica->shape().keyspace == "pages") CHECK(replica->shape().number == 16);
    }
  }
}

TEST_CASE("the old number of a keyspace takes writes at once, and a node that lags deletes nothing through it") {
  RuledCluster cluster;
  KeyspaceRecord record = cluster.pages;
  record.number = 1;
  cluster.order(Request::Kind::kCreateKeyspace, record);
  test::HarnessNode &home = *cluster.nodes[0], &stale = *cluster.nodes[2];
  Session &shop = cluster.client(home), &writer = cluster.client(home), &deleter = cluster.client(stale);
  REQUIRE(cluster.ask(shop, {"SET", "page:1", "x"}) == "+OK\r\n");
  for (Session* session : {&writer, &deleter}) REQUIRE(cluster.ask(*session, {"SELECT", "1"}) == "+OK\r\n");
  cluster.cut_off(stale);
  REQUIRE_THAT(cluster.submit({.kind = Request::Kind::kRenumberKeyspace, .text = cluster.pages.encode()}),
               Catch::Contains("has its new number"));
  GENERATE(false, true) ? RuledCluster::send(deleter, {{"FLUSHDB"}}) : RuledCluster::send(deleter, {{"DEL", "page:1"}});
  cluster.h.cut.clear();
  CHECK(cluster.receive(deleter) != ":1\r\n");
  CHECK(cluster.ask(shop, {"EXISTS", "page:1"}) == ":1\r\n");
  CHECK(cluster.ask(writer, {"SET", "own", "1"}) == "+OK\r\n");
}

TEST_CASE("a keyspace is renumbered only while all nodes answer, and a node that misses it is named") {
  RuledCluster cluster;
  KeyspaceRecord record = cluster.pages;
  record.number = 1;
  record.replication.protocol = GENERATE(consensus::Protocol::kRaft, consensus::Protocol::kQuorum);
  cluster.order(Request::Kind::kCreateKeyspace, record);
  const Request request{.kind = Request::Kind::kRenumberKeyspace, .text = cluster.pages.encode()};
  cluster.cut_off(*cluster.nodes[2]);
  SECTION("it has been silent") {
    cluster.h.run_for(5 * kSecond);
    CHECK_THAT(cluster.submit(request), Catch::Contains("does not answer"));
  }
  SECTION("it is cut off just then") {
    CHECK_THAT(cluster.submit(request), Catch::Contains("node 3 has not confirmed"));
  }
}

TEST_CASE("a node that has missed the beginning of a move back counts no key twice") {
  RuledCluster cluster;
  cluster.order(Request::Kind::kCreateKeyspace, cluster.pages);
  Session &session = cluster.client(*cluster.nodes[0]), &late = cluster.client(*cluster.nodes[2]);
  for (int key = 0; key < 20; ++key) cluster.ask(session, {"SET", "page:" + std::to_string(key), "x"});
  cluster.cut_off(*cluster.nodes[2]);
  cluster.h.run_for(5 * kSecond);
  const KeyMoveOrder job{false, cluster.way_back.encode()};
  cluster.first_running().admin().submit_operator_request(
      {.kind = Request::Kind::kMovePrefixes, .serial = 1, .text = job.encode()}, false,
      [](const std::string& /*reply*/) {});
  const auto is_copied = [&] {
    const std::optional<KeyMove>& move = cluster.moves().running;
    return move && move->stage >= KeyMove::Stage::kChecking;
  };
  cluster.wait(is_copied, "the copy", 9 * kSecond);
  RuledCluster::send(late, {{"DBSIZE"}});
  cluster.h.cut.clear();
  CHECK(cluster.receive(late) == ":20\r\n");
}

TEST_CASE("a rule that a node knows only as pending is listed, and its keyspace is found by its number") {
  const KeyspaceId pages{7};
  KeyspaceChoices choices;
  choices.by_number[16] = pages;
  choices.pending_rules = {{"page:", {}, pages}, {"old:", {}, pages, false}};
  const DatabaseZero database = choices.make_database_zero([](KeyspaceId) { return false; });
  CHECK(is_default(database.keyspace_of("page:1")));
  CHECK(database.keyspaces_of_pattern("page:1*") == std::vector{KeyspaceId(), pages});
  CHECK((database.shows(pages, "page:1") && database.shows({}, "page:1")));
  CHECK_FALSE(database.shows(pages, "old:1"));
  CHECK(database.routes.at(0).number == 16);
  CHECK(choices.concerns(choices.pending_rules[0], {}));
  CHECK_FALSE(choices.concerns(choices.pending_rules[0], {17, {8}}));
}

TEST_CASE("a prefix moves back with its keys, and a node that misses that loses no write") {
  RuledCluster cluster;
  KeyspaceRecord record = cluster.pages;
  record.rules.push_back({"cart:"});
  cluster.order(Request::Kind::kCreateKeyspace, record);
  Session& session = cluster.client(*cluster.nodes[0]);
  REQUIRE(cluster.last_reply(session, {{"SET", "cart:1", "x"}, {"SET", "page:1", "x"}}) == "+OK\r\n");
  test::HarnessNode& stale = *cluster.nodes[2];
  Session &late = cluster.client(stale), &late_across = cluster.client(stale);
  cluster.cut_off(stale);
  cluster.h.run_for(5 * kSecond);
  cluster.begin_job(Request::Kind::kMovePrefixes, cluster.way_back);
  REQUIRE(cluster.await_job().outcome == KeyMove::Outcome::kDone);
  RuledCluster::send(late, {{"SET", "page:2", "x"}});
  RuledCluster::send(late_across, {{"MSET", "page:{t}3", "x", "cart:{t}3", "x"}});
  cluster.h.cut.clear();
  CHECK(cluster.receive(late) == "+OK\r\n");
  CHECK(cluster.receive(late_across) == "+OK\r\n");
  CHECK(cluster.ask(session, {"EXISTS", "cart:1", "page:1", "page:2", "page:{t}3", "cart:{t}3"}) == ":5\r\n");
  CHECK(cluster.ask(session, {"DBSIZE"}) == ":5\r\n");
  CHECK(cluster.last_reply(session, {{"SELECT", "16"}, {"DBSIZE"}}) == ":2\r\n");
  CHECK_THAT(cluster.ask(session, {"SET", "page:4", "x"}), Catch::Contains("have moved out"));
  REQUIRE(cluster.ask(session, {"RPUSH", "names", "page:1"}) == ":1\r\n");
  CHECK_THAT(cluster.ask(session, {"SORT", "names", "BY", "nosort", "GET", "*"}), Catch::Contains("another keyspace;"));
}

TEST_CASE("the commands of a connection on one key keep their order while its node learns of a switch") {
  RuledCluster cluster;
  test::HarnessNode& stale = *cluster.nodes[2];
  Session& late = cluster.client(stale);
  REQUIRE(cluster.ask(late, {"READONLY"}) == "+OK\r\n");
  cluster.cut_off(stale);
  cluster.h.run_for(5 * kSecond);
  cluster.begin_job(Request::Kind::kBeginKeyMove, cluster.pages);
  REQUIRE(cluster.await_job().outcome == KeyMove::Outcome::kDone);
  cluster.h.cut.clear();
  std::vector<std::string> lengths;
  while (lengths.size() < 2000) {
    RuledCluster::send(late, {{"RPUSH", "page:list", "x"}});
    cluster.h.run_for(kMillisecond / 2);
    lengths.push_back(":" + std::to_string(lengths.size() + 1) + "\r\n");
  }
  CHECK(cluster.replies(late, lengths.size()) == lengths);
}

TEST_CASE("no command overtakes an EXEC whose key has come under a new rule since it was queued") {
  RuledCluster cluster(1, true);
  Session& session = cluster.client(*cluster.nodes[GENERATE(0, 1, 2)]);
  REQUIRE(cluster.last_reply(session, {{"READONLY"}, {"MULTI"}, {"RPUSH", "page:list", "first"}}) == "+QUEUED\r\n");
  cluster.order(Request::Kind::kCreateKeyspace, cluster.pages);
  CHECK(cluster.last_reply(session, {{"EXEC"}, {"RPUSH", "page:list", "second"}}) == ":2\r\n");
}

TEST_CASE("transactions and scripts wait on a node that has missed the first rule of a `default` with 16 databases") {
  RuledCluster cluster(1, true);
  Session& session = cluster.client(*cluster.nodes[0]);
  REQUIRE(cluster.ask(session, {"SET", "page:1", "0"}) == "+OK\r\n");
  test::HarnessNode& stale = *cluster.nodes[2];
  std::vector<Session*> late;
  while (late.size() < 4) late.push_back(&cluster.client(stale));
  REQUIRE(cluster.last_reply(*late[2], {{"MULTI"}, {"SELECT", "0"}, {"INCRBY", "page:1", "100"}}) == "+QUEUED\r\n");
  cluster.cut_off(stale);
  cluster.h.run_for(5 * kSecond);
  cluster.begin_job(Request::Kind::kBeginKeyMove, cluster.pages);
  REQUIRE(cluster.await_job().outcome == KeyMove::Outcome::kDone);
  RuledCluster::send(*late[0], {{"EVAL", "return redis.call('INCRBY', 'page:1', 1)", "0"}});
  RuledCluster::send(*late[1], {{"EVAL", "return redis.call('INCRBY', KEYS[1], 10)", "1", "page:1"}});
  RuledCluster::send(*late[2], {{"EXEC"}});
  RuledCluster::send(*late[3], {{"CAIRN.ONCE", "t", "EVAL", "return redis.call('INCRBY', 'page:1', 1000)", "1", "k"}});
  cluster.h.cut.clear();
  for (Session* one : late)
    CHECK_THAT(cluster.receive(*one), Catch::Matchers::Matches("(\\*2\r\n\\+OK\r\n)?:[01]+\r\n"));
  CHECK(cluster.ask(session, {"GET", "page:1"}) == "$4\r\n1111\r\n");
}

TEST_CASE("a move into an existing keyspace leaves no trace if it is cancelled, and survives a flush of its target") {
  RuledCluster cluster;
  cluster.order(Request::Kind::kCreateKeyspace, cluster.pages);
  cluster.order(Request::Kind::kCreateKeyspace, {.strategy = {}, .name = "other", .ranges = 2});
  Session &session = cluster.client(*cluster.nodes[0]), &of_target = cluster.client(*cluster.nodes[1]);
  REQUIRE(cluster.ask(of_target, {"SELECT", "17"}) == "+OK\r\n");
  for (int key = 0; key < 20; ++key) cluster.ask(session, {"SET", "page:" + std::to_string(key), "x"});
  KeyspaceRecord wanted = cluster.way_back;
  wanted.name = "other";

  REQUIRE(cluster.ask(of_target, {"SET", "page:own", "x"}) == "+OK\r\n");
  cluster.begin_job(Request::Kind::kMovePrefixes, wanted);
  CHECK_THAT(cluster.await_job().reason, Catch::Contains("its own key \"page:own\""));
  CHECK(cluster.ask(of_target, {"DEL", "page:own"}) == ":1\r\n");

  const auto begin_and_await_copy = [&] {
    cluster.begin_job(Request::Kind::kMovePrefixes, wanted);
    const auto has_copied = [&] {
      return !cluster.moves().running || cluster.moves().running->stage >= KeyMove::Stage::kChecking;
    };
    while (!has_copied()) cluster.h.run_for(20 * kMicrosecond);
    REQUIRE(cluster.moves().running);
  };
  SECTION("cancelled") {
    begin_and_await_copy();
    cluster.submit({.kind = Request::Kind::kCancelKeyMove, .serial = cluster.moves().last_serial});
    REQUIRE(cluster.await_job().outcome == KeyMove::Outcome::kCancelled);
    CHECK(cluster.ask(of_target, {"DBSIZE"}) == ":0\r\n");
  }
  SECTION("flushed") {
    begin_and_await_copy();
    REQUIRE(cluster.ask(of_target, {"FLUSHDB"}) == "+OK\r\n");
    REQUIRE(cluster.await_job().outcome == KeyMove::Outcome::kDone);
    CHECK(cluster.ask(of_target, {"DBSIZE"}) == ":20\r\n");
  }
  CHECK(cluster.ask(session, {"DBSIZE"}) == ":20\r\n");
}

TEST_CASE("a prefix moves only where the rules can express it, and takes the longer ones along") {
  RuledCluster cluster;
  cluster.order(Request::Kind::kCreateKeyspace, cluster.pages);
  cluster.order(Request::Kind::kCreateKeyspace, {.strategy = {}, .name = "hot", .ranges = 1, .rules = {{"page:hot:"}}});
  Session& session = cluster.client(*cluster.nodes[0]);
  REQUIRE(cluster.ask(session, {"MSET", "page:1", "x", "page:hot:1", "x"}) == "+OK\r\n");
  const auto refusal = [&](const char* prefix, const char* target) {
    const KeyMoveOrder job{false, KeyspaceRecord{.strategy = {}, .name = target, .rules = {{prefix}}}.encode()};
    return cluster.submit({.kind = Request::Kind::kMovePrefixes, .serial = 1, .text = job.encode()});
  };
  CHECK_THAT(refusal("page:hot:", "default"), Catch::Contains("move that prefix back first"));
  CHECK_THAT(refusal("page:", "hot"), Catch::Contains("has the longer prefix"));
  CHECK_THAT(refusal("page:", "pages"), Catch::Contains("already"));
  CHECK_THAT(refusal("pa", "hot"), Catch::Contains("has the longer prefix"));
  KeyspaceRecord wanted = cluster.way_back;
  for (const char* prefix : {"page:", "page:hot:"}) {
    wanted.rules = {{prefix}};
    cluster.begin_job(Request::Kind::kMovePrefixes, wanted);
    REQUIRE(cluster.await_job().outcome == KeyMove::Outcome::kDone);
    CHECK(cluster.ask(session, {"EXISTS", "page:1", "page:hot:1"}) == ":2\r\n");
  }
  CHECK(cluster.first_running().data_plane().router().hub().keyspaces.rules.empty());
}

TEST_CASE("keys move out of many distant ranges, with a pause of a few round trips") {
  constexpr int kKeys = 200;
  RuledCluster cluster(128);
  test::TestCluster::Commands writes;
  for (int i = 0; i < kKeys; ++i) writes.push_back({"SET", "page:" + std::to_string(i), "x"});
  Session& session = cluster.client(*cluster.nodes[0]);
  REQUIRE(cluster.last_reply(session, writes) == "+OK\r\n");
  cluster.h.frame_delay = 100 * kMillisecond;
  cluster.begin_job(Request::Kind::kBeginKeyMove, cluster.pages);
  cluster.wait([&] { return !cluster.moves().running || cluster.moves().running->has_switched(); }, "the switch",
               60 * kSecond);
  cluster.h.frame_delay = 0;
  const KeyMoves::Ended job = cluster.await_job();
  INFO(job.reason);
  CHECK_THAT(job.description, Catch::Contains(": 200 keys compared"));
}

TEST_CASE("the progress of a key move does not hold the names of long keys") {
  RuledCluster cluster;
  Session& session = cluster.client(*cluster.nodes[0]);
  for (const char* tag : {"a", "b", "c"})
    REQUIRE(cluster.ask(session, {"SET", std::string("page:{") + tag + "}" + std::string(300'000, 'k'), "x"}) ==
            "+OK\r\n");
  cluster.begin_job(Request::Kind::kBeginKeyMove, cluster.pages);
  size_t largest = 0;
  cluster.wait(
      [&] {
        largest = std::max(largest, cluster.moves().encode().size());
        return !cluster.moves().running;
      },
      "the end of the job");
  CHECK(largest < 4096);
  CHECK_THAT(cluster.moves().ended.back().description, Catch::Contains(": 3 keys compared"));
}

}  // namespace
}  // namespace cairn::server
