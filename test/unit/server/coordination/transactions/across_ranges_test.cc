// Transactions across ranges in a quiet cluster: the order of a connection, limits, and locks on whole ranges.
#include <catch2/catch.hpp>

#include "server/coordination/transactions/transaction_coordinator.h"
#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

// The keys `a` and `b` lie in different ranges.
struct SeveralRanges : test::QuietRange {
  SeveralRanges()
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
  uint64_t leader_evaluations() const {
    uint64_t sum = 0;
    for (test::HarnessNode* node : nodes) sum += node->node->data_plane().counters().replica.evaluations.get();
    return sum;
  }
  // The value of each link names the next one. The last one names `end`.
  void make_chain(Session& session, int links, const std::string& end) {
    Words command{"MSET"};
    for (int i = 0; i < links; ++i)
      command.insert(command.end(), {"link" + std::to_string(i), i + 1 < links ? "link" + std::to_string(i + 1) : end});
    REQUIRE(last_reply(session, {command}) == "+OK\r\n");
  }
  // `rest` finds the end of the chain in `k`.
  static Words behind_chain(int links, const std::string& rest, const std::string& before = "") {
    return {"EVAL", before + " local k = 'link0' for i = 1, ARGV[1] do k = redis.call('GET', k) end " + rest, "0",
            std::to_string(links)};
  }
  static std::string bulk(const std::string& text) {
    return "$" + std::to_string(text.size()) + "\r\n" + text + "\r\n";
  }
  static Words sometimes_leaving(const std::string& other, const std::string& before = "") {
    return {"EVAL",
            before + " redis.call('SET', KEYS[1], 'first') if ARGV[1] ~= '' then redis.call('INCR', ARGV[1]) end", "1",
            "a", other};
  }
};

TEST_CASE_METHOD(SeveralRanges, "MSETs with many keys that overlap in a chain commit together, without a retry") {
  constexpr int kKeys = 100;
  const std::array sessions{&client(*nodes[0]), &client(*nodes[0]), &client(*nodes[0]), &client(*nodes[0])};
  int first = 0;
  for (Session* session : sessions) {
    Words command{"MSET"};
    for (int i = 0; i <= kKeys; ++i) command.insert(command.end(), {std::to_string(first + i), std::to_string(first)});
    send(*session, {command});
    first += kKeys;
  }
  for (Session* session : sessions) CHECK(replies(*session, 1) == Words{"+OK\r\n"});
  const auto& counted = nodes[0]->node->data_plane().counters().transactions;
  CHECK(counted.groups.get() == 2);
  CHECK(counted.retries.get() == 0);
  CHECK(last_reply(*sessions[0], {{"MGET", "99", "100", "300"}}) == "*3\r\n" + bulk("0") + bulk("100") + bulk("300"));
}

TEST_CASE_METHOD(SeveralRanges,
                 "later commands on its key do not overtake a script that unexpectedly leaves its slot") {
  Session& session = any_client();
  const std::string work = GENERATE("", "for i = 1, 4e5 do end");
  REQUIRE(last_reply(session, {sometimes_leaving("", work)}) == "$-1\r\n");
  const Words got = pipeline(
      session, {{"SET", "a", "0"}, sometimes_leaving("b", work), {"GET", "a"}, {"SET", "a", "second"}, {"GET", "a"}});
  CHECK(got == Words{"+OK\r\n", "$-1\r\n", bulk("first"), "+OK\r\n", bulk("second")});
  CHECK(last_reply(session, {{"MGET", "a", "b"}}) == "*2\r\n" + bulk("second") + bulk("1"));
}

TEST_CASE_METHOD(SeveralRanges, "a script that leaves its slot keeps the consistency that it has asked for") {
  Session& session = client(*nodes[0]);
  REQUIRE(last_reply(session, {sometimes_leaving("")}) == "$-1\r\n");
  cut_off(*nodes[2]);
  h.run_for(5 * kSecond);
  Words everywhere = sometimes_leaving("b");
  everywhere.insert(everywhere.begin(), {"CAIRN.WITH", "ALL"});
  send(session, {everywhere, {"PING"}});
  CHECK_THAT(replies(session, 2, 60 * kSecond)[0], Catch::Contains("durability"));
}

TEST_CASE_METHOD(
    SeveralRanges,
    "a transaction with durability all is INDETERMINATE if its leader changes while a replica lacks the decision") {
  test::HarnessNode &origin = leader_of("a"), &heir = leader_of("b");
  REQUIRE(&origin != &heir);
  test::HarnessNode& behind = **std::ranges::find_if(nodes, [&](auto* n) { return n != &origin && n != &heir; });
  const auto replica_of = [](test::HarnessNode& node, const std::string& key) -> Replica& {
    return *node.node->replicas().at(node.node->directory().range_map().locate({{}, sharding::key_slot(key)}).value());
  };
  Session& session = client(origin);
  const std::string level = GENERATE("QUORUM", "ALL");
  const std::string larger(100, 'v');  // The range with the larger write is the anchor.
  const LogIndex before_intent = replica_of(behind, "b").core().last_index(),
                 before_decision = replica_of(behind, "a").core().last_index();
  send(session, {{"CAIRN.WITH", level, "MSET", "a", larger, "b", "v"}});
  REQUIRE(h.run_until([&] { return replica_of(behind, "b").core().last_index() > before_intent; }));
  h.only_heartbeats_to = behind.options.addresses.peer;
  REQUIRE(h.run_until([&] { return replica_of(origin, "a").core().commit_index() > before_decision; }));
  replica_of(origin, "a").step(consensus::Transfer{heir.node->identity().node});

  CHECK_THAT(replies(session, 1)[0], Catch::StartsWith(level == "ALL" ? "-INDETERMINATE" : "+OK"));
  REQUIRE(replica_of(behind, "a").core().last_index() == before_decision);
  h.only_heartbeats_to.clear();
  CHECK(last_reply(session, {{"MGET", "a", "b"}}) == "*2\r\n" + bulk(larger) + bulk("v"));
}

// An attempt asserts that nobody on the loop looks at an evaluation which a background thread has.
TEST_CASE_METHOD(SeveralRanges,
                 "a script that loses its locks is retried, and applied once, while its cancelled run is still going") {
  test::HarnessNode& origin = leader_of("b");
  test::HarnessNode& lost = leader_of("a");
  REQUIRE(&origin != &lost);
  const auto& retries = origin.node->data_plane().counters().transactions.retries;
  Session& session = client(origin);
  h.background_hangs = true;
  send(session, {{"EVAL", "for i = 1, 4e5 do end redis.call('INCR', 'found') return redis.call('INCR', KEYS[1])", "2",
                  "a", "b"}});
  h.run_for(kSecond);
  REQUIRE_FALSE(h.machine.background.idle());
  REQUIRE(retries.get() == 0);
  cut_off(lost);
  REQUIRE(h.run_until([&] { return retries.get() > 0; }));
  h.cut.clear();
  h.background_hangs = false;
  CHECK(replies(session, 1)[0] == ":1\r\n");
  CHECK(last_reply(session, {{"MGET", "a", "found"}}) == "*2\r\n" + bulk("1") + bulk("1"));
}

TEST_CASE_METHOD(SeveralRanges, "the transactions of one pipeline run in their order, and each has its own reply") {
  Session& session = any_client();
  Commands commands{{"MSET", "a", "0", "b", "0"}};
  Words expected{"+OK\r\n"};
  for (int round = 1; round <= 100; ++round) {
    const std::string number = std::to_string(round);
    commands.insert(commands.end(),
                    {{"MSET", "a", number, "b", "x"}, {"RENAME", "c", "b"}, {"RENAME", "a", "b"}, {"MGET", "a", "b"}});
    expected.insert(expected.end(), {"+OK\r\n", "-ERR no such key\r\n", "+OK\r\n", "*2\r\n$-1\r\n" + bulk(number)});
  }
  CHECK(pipeline(session, commands) == expected);
}

TEST_CASE_METHOD(SeveralRanges, "a message in an EXEC across ranges comes once, whichever range decides") {
  Session &subscriber = client(*nodes[0]), &session = any_client();
  REQUIRE_FALSE(last_reply(subscriber, {{"SUBSCRIBE", "news"}}).empty());
  h.run_for(kSecond);
  const std::string large = GENERATE("a", "b");  // its range is the anchor
  pipeline(session, {{"MULTI"},
                     {"MSET", "a", "", "b", ""},
                     {"APPEND", large, std::string(99, 'v')},
                     {"PUBLISH", "news", "1"},
                     {"EXEC"}});
  h.run_for(kSecond);
  pipeline(session, {{"PUBLISH", "news", "2"}});
  const Words messages = replies(subscriber, 2);
  CHECK_THAT(messages[0], Catch::EndsWith(bulk("1")));
  CHECK_THAT(messages[1], Catch::EndsWith(bulk("2")));
}

TEST_CASE_METHOD(SeveralRanges, "a client that waits in several ranges passes over a key that has got another type") {
  Session &waiter = any_client(), &other = client(*nodes[0]);
  send(waiter, {{"BLPOP", "a", "b", "0"}});
  h.run_for(kSecond);
  REQUIRE(last_reply(other, {{"SET", "a", "text"}}) == "+OK\r\n");
  CHECK(replies(waiter, 1, 9 * kSecond)[0].empty());
  REQUIRE(last_reply(other, {{"RPUSH", "b", "job"}}) == ":1\r\n");
  CHECK(replies(waiter, 1, 100 * kMillisecond)[0] == "*2\r\n" + bulk("b") + bulk("job"));
}

TEST_CASE_METHOD(SeveralRanges, "a transaction above its limits is refused, and holds nothing") {
  Session& session = client(*nodes[0]);
  Words long_names{"SUNIONSTORE", "a", "b"};
  for (int i = 0; i < 1100; ++i) long_names.push_back("{a}" + std::to_string(i) + std::string(16'000, 'x'));
  CHECK_THAT(last_reply(session, {long_names}), Catch::Contains("16777216 bytes of names in one range"));
  send(session, {{"SET", "a", "1"}});
  CHECK(replies(session, 1, 100 * kMillisecond)[0] == "+OK\r\n");
  CHECK(last_reply(session, {numbered({"DEL", "a"}, 10'000)}) == ":1\r\n");  // in parts
}

TEST_CASE_METHOD(SeveralRanges, "a script lists the keys of all ranges, with its own writes") {
  Session& session = any_client();
  REQUIRE(last_reply(session, {{"EVAL", "return redis.call('RANDOMKEY')", "0"}}) == "$-1\r\n");
  Words fill{"MSET"};
  for (int i = 0; i < 5000; ++i)
    fill.insert(fill.end(), {(i % 100 == 0 ? "rare:" : "other:") + std::to_string(i), "1"});
  REQUIRE(last_reply(session, {fill}) == "+OK\r\n");
  const Words script{"EVAL", R"(
    redis.call('DEL', 'rare:0', 'rare:100', 'rare:200')
    redis.call('HSET', 'rare:new', 'field', string.rep('x', 2000))
    local seen, scanned, cursor = {}, 0, '0'
    repeat
      local page = redis.call('SCAN', cursor, 'MATCH', 'rare:*')
      cursor = page[1]
      for _, key in ipairs(page[2]) do scanned, seen[key] = scanned + (seen[key] and 0 or 1), true end
    until cursor == '0'
    return {scanned, #redis.call('KEYS', 'rare:*'), redis.call('DBSIZE'), redis.call('EXISTS', redis.call('RANDOMKEY')),
            redis.call('SCAN', 0, 'TYPE', 'hash', 'COUNT', 9999)[2]})",
                     "0"};
  const std::string counts = "*5\r\n:48\r\n:48\r\n:4998\r\n:1\r\n*1\r\n" + bulk("rare:new");
  CHECK(last_reply(session, {script}) == counts);
  CHECK(last_reply(session, {{"MULTI"}, {"SET", "rare:0", "1"}, script, {"EXEC"}}) == "*2\r\n+OK\r\n" + counts);
}

TEST_CASE_METHOD(SeveralRanges, "one SCAN in a script locks only the range of its cursor") {
  Session &session = client(*nodes[0]), &other = client(*nodes[0]);
  REQUIRE(last_reply(session, {{"MSET", "b", "1", "{b}1", "1", "f", "1", "a", "1"}}) ==
          "+OK\r\n");  // `a` is in the last range
  h.background_hangs = true;
  send(session, {{"EVAL", "local page = redis.call('SCAN', 0, 'COUNT', 1) for i = 1, 4e5 do end return page[2]", "0"}});
  h.run_for(kSecond);
  send(other, {{"GET", "a"}, {"SET", "b", "2"}});
  CHECK(replies(other, 2, kSecond) == Words{bulk("1"), ""});
  h.background_hangs = false;
  CHECK(replies(session, 1)[0] == "*1\r\n" + bulk("f"));
  CHECK(replies(other, 1)[0] == "+OK\r\n");
}

TEST_CASE_METHOD(
    SeveralRanges,
    "a script that follows a chain of keys takes one round per link, and fetches independent keys together") {
  Session& session = any_client();
  make_chain(session, 300, "end");
  const uint64_t asked = leader_evaluations();
  CHECK(last_reply(session, {behind_chain(300, "return k")}) == bulk("end"));
  CHECK(leader_evaluations() - asked < 320);
  const uint64_t before = leader_evaluations();
  CHECK(last_reply(session, {behind_chain(5, "for i = 1, 1000 do redis.call('GET', k .. i) end return k")}) ==
        bulk("link5"));
  CHECK(leader_evaluations() - before < 50);
}

TEST_CASE_METHOD(SeveralRanges, "all scripts finish although there are more of them than coroutines") {
  make_chain(client(*nodes[0]), 20, "end");
  Words script = behind_chain(20, "return k");
  script[0] = "EVAL_RO";
  std::vector<Session*> sessions;
  for (size_t i = 0; i < 2 * ThreadCoroutines::kCoroutinesMax; ++i)
    send(*sessions.emplace_back(&client(*nodes[0])), {script});
  for (Session* session : sessions) CHECK(replies(*session, 1)[0] == bulk("end"));
}

TEST_CASE_METHOD(SeveralRanges, "a script that waits for rows ends by SCRIPT KILL, by a lost lock, or with its node") {
  test::HarnessNode& origin = leader_of("b");
  Session& session = client(origin);
  make_chain(session, 5, "end");
  h.background_hangs = true;  // The script is paused when its time on the loop is up.
  send(session, {behind_chain(5, "for i = 1, 4e5 do end return redis.call('INCR', k)", "redis.call('GET', 'a')")});
  h.run_for(kSecond);
  REQUIRE_FALSE(h.machine.background.idle());
  SECTION("SCRIPT KILL") {
    CHECK(last_reply(client(origin), {{"SCRIPT", "KILL"}}) == "+OK\r\n");
    CHECK_THAT(replies(session, 1)[0], Catch::Contains("killed"));
    h.background_hangs = false;
    CHECK(last_reply(session, {{"INCR", "end"}}) == ":1\r\n");
  }
  SECTION("a lost lock") {
    const auto& retries = origin.node->data_plane().counters().transactions.retries;
    const uint64_t before = retries.get();
    REQUIRE(&origin != &leader_of("a"));
    cut_off(leader_of("a"));
    REQUIRE(h.run_until([&] { return retries.get() > before; }));
    h.cut.clear();
    h.background_hangs = false;
    CHECK(replies(session, 1)[0] == ":1\r\n");
  }
  SECTION("the node stops") {}  // A coroutine asserts that its body has returned before it is destroyed.
}

TEST_CASE_METHOD(SeveralRanges, "a script that waits for keys sees a consistent time, also if keys expire meanwhile") {
  Session &session = client(*nodes[0]), &other = client(*nodes[1]);
  make_chain(session, 5, "series");
  REQUIRE(last_reply(other, {{"SET", "brief", "1", "PX", "500"}, {"SET", "late", "1", "PX", "900"}}) == "+OK\r\n");
  const bool reads_late = GENERATE(false, true);
  h.background_hangs = true;
  send(session, {behind_chain(4,
                              std::string("for i = 1, 4e5 do end redis.call('TS.INCRBY', redis.call('GET', k), 1) ") +
                                  "return {alive, redis.call('PTTL', 'brief')" +
                                  (reads_late ? ", redis.call('EXISTS', 'late')}" : "}"),
                              "local alive = redis.call('EXISTS', 'brief')")});
  h.run_for(kSecond);
  REQUIRE_THAT(last_reply(other, {{"TS.INCRBY", "series", "1"}}), Catch::StartsWith(":"));
  h.background_hangs = false;
  const std::string reply = replies(session, 1)[0];
  if (reads_late) {
    CHECK_THAT(reply, Catch::Equals("*3\r\n:1\r\n:0\r\n:0\r\n") || Catch::Equals("*3\r\n:0\r\n:-2\r\n:0\r\n"));
  } else {
    CHECK(reply == "*2\r\n:1\r\n:0\r\n");
  }
}

TEST_CASE_METHOD(SeveralRanges, "TIME rises from script to script on the same keys, whichever node runs them") {
  const std::string time = " local t for i = 1, 50 do t = redis.call('TIME') end return t[1] * 1000000 + t[2]";
  const std::string command = GENERATE("GET", "INCR");
  const Words across{"EVAL", "redis.call('" + command + "', 'a') redis.call('GET', 'b')" + time, "2", "a", "b"};
  const Words in_slot{"EVAL", "redis.call('GET', 'b') local t = redis.call('TIME') return t[1] * 1000000 + t[2]", "1",
                      "b"};
  std::string last;
  for (size_t round = 0; round < 9; ++round) {
    const std::string now = last_reply(client(*nodes[round % 3]), {round % 4 == 3 ? in_slot : across});
    REQUIRE_THAT(now, Catch::StartsWith(":"));
    CHECK(now > std::exchange(last, now));
  }
}

TEST_CASE_METHOD(SeveralRanges, "a page of a stream, and the hashes of a SORT or a script, take few requests") {
  Session& session = client(*nodes[0]);
  const auto requests = [&](const Words& command, const std::string& reply_start) {
    const uint64_t before = leader_evaluations();
    CHECK(last_reply(session, {command}).starts_with(reply_start));
    return leader_evaluations() - before;
  };
  for (int i = 1; i <= 120; ++i)
    last_reply(session, {{"XADD", "a", std::to_string(i), "f", std::string(64 << 10, 'x')}});
  CHECK(requests({"XREAD", "COUNT", "20", "STREAMS", "a", "b", "0", "0"}, "*1\r\n*2\r\n" + bulk("a") + "*20\r\n") <= 8);
  Commands fill{numbered({"RPUSH", "ids"}, 200)};
  for (int i = 0; i < 200; ++i)
    fill.push_back({"HSET", "h" + std::to_string(i), "rank", std::to_string(-i), "text", std::string(2000, 'x')});
  pipeline(session, fill);
  CHECK(requests({"SORT", "ids", "BY", "h*->rank", "GET", "#", "GET", "h*->text"}, "*400\r\n" + bulk("199")) < 40);
  Words script{"EVAL", "local n = 0 for _, k in ipairs(KEYS) do n = n + #redis.call('HGET', k, 'text') end return n",
               "200"};
  for (int i = 0; i < 200; ++i) script.push_back("h" + std::to_string(i));
  CHECK(requests(script, ":400000\r\n") < 40);
}

TEST_CASE_METHOD(SeveralRanges, "a long MSET across ranges is evaluated in the background") {
  Session& session = client(*nodes[0]);
  h.background_hangs = true;
  Words mset{"MSET"};
  for (int i = 0; i < 10'000; ++i) mset.insert(mset.end(), {std::to_string(i), std::string(50, 'v')});
  send(session, {mset});
  CHECK(replies(session, 1, kSecond)[0].empty());
  h.background_hangs = false;
  CHECK(replies(session, 1)[0] == "+OK\r\n");
  CHECK(last_reply(session, {{"DBSIZE"}}) == ":10000\r\n");
}

TEST_CASE_METHOD(SeveralRanges, "a subscriber gets rename_from before rename_to") {
  Session &subscriber = client(*nodes[0]), &session = any_client();
  REQUIRE(last_reply(session, {{"CONFIG", "SET", "notify-keyspace-events", "Eg"}}) == "+OK\r\n");
  REQUIRE_FALSE(last_reply(subscriber, {{"PSUBSCRIBE", "__keyevent@0__:rename_*"}}).empty());
  h.run_for(kSecond);
  pipeline(session, {{"SET", "a", "value"}, {"RENAME", "a", "b"}});
  const Words events = replies(subscriber, 2);
  CHECK_THAT(events[0], Catch::EndsWith("rename_from\r\n" + bulk("a")));
  CHECK_THAT(events[1], Catch::EndsWith("rename_to\r\n" + bulk("b")));
}

TEST_CASE_METHOD(SeveralRanges, "a compaction rule of time series cannot span two slots, also not through RENAME") {
  Session& session = client(*nodes[0]);
  pipeline(session, {{"TS.CREATE", "a"}, {"TS.CREATE", "b"}, {"TS.CREATE", "{a}sum"}});
  CHECK_THAT(last_reply(session, {{"TS.CREATERULE", "a", "b", "AGGREGATION", "sum", "10"}}),
             Catch::Contains("one slot"));
  CHECK(last_reply(session, {{"TS.CREATERULE", "a", "{a}sum", "AGGREGATION", "sum", "10"}}) == "+OK\r\n");
  CHECK_THAT(last_reply(session, {{"RENAME", "a", "c"}}), Catch::Contains("one slot"));
  CHECK(last_reply(session, {{"RENAME", "b", "c"}}) == "+OK\r\n");
}

TEST_CASE_METHOD(SeveralRanges, "with `cluster.cross_range: parts`, MSET across slots is refused and MGET works") {
  nodes[0]->node->data_plane().router().hub().settings.cross_range_parts = true;
  const Words got = pipeline(client(*nodes[0]), {{"MSET", "a", "1", "b", "2"}, {"SET", "a", "1"}, {"MGET", "a", "b"}});
  CHECK_THAT(got[0], Catch::StartsWith("-CROSSSLOT"));
  CHECK(got[2] == "*2\r\n" + bulk("1") + "$-1\r\n");
}

TEST_CASE_METHOD(SeveralRanges, "a lock on a whole range holds all its keys, until it is released or its lease ends") {
  Session& session = any_client();
  const TransactionStepSender sender = nodes[0]->node->data_plane().transactions().make_step_sender({});
  const std::string request = RowRequest{LockMode::kWholeRange}.encode();
  std::optional<RowAnswer> locked;
  sender.send(kLockStep, "a", {"\x01whole", {}, request, {}},
              [&](std::string_view reply) { locked = RowAnswer::decode(reply); });
  REQUIRE(h.run_until([&] { return locked.has_value(); }));
  CHECK(last_reply(session, {{"SET", "b", "1"}}) == "+OK\r\n");
  send(session, {{"SET", "{a}other", "1"}});
  CHECK(replies(session, 1, kSecond)[0].empty());
  const bool releases = GENERATE(true, false);
  if (releases) sender.send(kReleaseStep, "a", {"\x01whole", locked.value_or(RowAnswer()).token, {}, {}});
  CHECK(replies(session, 1, releases ? 100 * kMillisecond : kLockLease)[0] == "+OK\r\n");
}

TEST_CASE_METHOD(SeveralRanges, "a leader goes on serving while a lock on its whole range waits for a key") {
  const TransactionStepSender sender = nodes[0]->node->data_plane().transactions().make_step_sender({});
  const std::array<std::string_view, 1> keys{"a"};
  sender.send(kLockStep, "a", {"\x01key", {}, RowRequest{LockMode::kExclusive}.encode(), keys});
  bool locked = false;
  sender.send(kLockStep, "a", {"\x01whole", {}, RowRequest{LockMode::kWholeRange}.encode(), {}},
              [&](std::string_view reply) { locked = RowAnswer::decode(reply).has_value(); });
  h.run_for(300 * kMillisecond);
  CHECK_FALSE(locked);
  sender.send(kAskAnchorStep, "a", {"\x01key", {}, {}, {}});  // That drops its lock.
  CHECK(h.run_until([&] { return locked; }, 20 * kMillisecond));
}

TEST_CASE_METHOD(SeveralRanges, "a row that a transaction changes many times counts once towards its size") {
  Session& session = client(*nodes[0]);
  const std::string script =
      "redis.call('HSET', KEYS[1], 'text', string.rep('x', 4000)) "
      "for i = 1, 11000 do redis.call('HINCRBY', KEYS[1], 'n', 1) end return redis.call('INCR', KEYS[2])";
  CHECK(last_reply(session, {{"EVAL", script, "2", "a", "b"}}) == ":1\r\n");
  CHECK(last_reply(session, {{"HGET", "a", "n"}}) == bulk("11000"));
}

TEST_CASE_METHOD(SeveralRanges, "a read on a healthy node is not delayed by the locks of a slow node's transaction") {
  test::HarnessNode &healthy = *nodes[0], &slow = *nodes[2];
  h.distances[slow.options.addresses.peer] = 150 * kMillisecond;
  h.run_for(10 * kSecond);
  const auto lock_waits = [&] {
    uint64_t sum = 0;
    for (test::HarnessNode* node : nodes) sum += node->node->data_plane().counters().replica.lock_waits.get();
    return sum;
  };
  Session &reader = client(healthy), &writer = client(slow);
  const std::string key = GENERATE("a", "b");  // One of them gets an intent, and the other one the decision.
  for (int moment = 0; moment < 12; ++moment) {
    CAPTURE(key, moment);
    const std::string value = std::to_string(moment);
    send(writer, {{"MSET", "a", value, "b", value}});
    h.run_for(static_cast<Duration>(moment) * 107 * kMillisecond);
    const Instant asked = h.machine.clock.now();
    h.machine.loop.post([] {});  // The event makes the node send its frames before any time passes.
    REQUIRE_THAT(ask(reader, {"GET", key}), Catch::StartsWith("$"));
    CHECK(h.machine.clock.now() - asked <= kMillisecond);
    REQUIRE(replies(writer, 1)[0] == "+OK\r\n");
    h.run_for(kSecond);
    CHECK(ask(reader, {"MGET", "a", "b"}) == "*2\r\n" + bulk(value) + bulk(value));
  }
  CHECK(lock_waits() >= 3);
}

TEST_CASE_METHOD(SeveralRanges, "a lock step that was sent twice does not wait for its own lock") {
  const TransactionStepSender sender = nodes[0]->node->data_plane().transactions().make_step_sender({});
  const std::string request = RowRequest{LockMode::kExclusive}.encode();
  const std::array<std::string_view, 1> keys{"a"};
  std::vector<std::string> tokens;
  for (int copy = 0; copy < 2; ++copy) {
    sender.send(kLockStep, "a", {"\x01twice", {}, request, keys}, [&](std::string_view reply) {
      tokens.push_back(RowAnswer::decode(reply).value_or(RowAnswer()).token);
    });
    send(client(leader_of("a")), {{"SET", "a", "1"}});
    h.run_for(300 * kMillisecond);
  }
  REQUIRE(tokens.size() == 2);
  CHECK_FALSE(tokens[0].empty());
  CHECK(tokens[1] == tokens[0]);
}

}  // namespace
}  // namespace cairn::server
