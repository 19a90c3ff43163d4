// Transactions that run on the node of their leaders: where they run, how they share commits, and that they run once.
#include <catch2/catch.hpp>

#include "server/call/cut_steps.h"
#include "server/coordination/cut/cut.h"
#include "server/coordination/transactions/transaction_coordinator.h"
#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

// The coordinator reads the CPU time before each command of a group, so 40 commands use up the group's time.
Duration steadily_rising_cpu_time() {
  static Duration used = 0;
  return used += 250 * kMicrosecond;
}

// The first node leads all ranges of which it has a replica. The keys `a` and `b` lie in different ones.
struct GatheredLeaders : test::QuietRange {
  explicit GatheredLeaders(uint32_t ranges = 4, uint32_t replicas = 3)
      : QuietRange([=, this](size_t /*node*/, NodeOptions& options) {
          h.processor_time = steadily_rising_cpu_time;
          options.balance = false;
          options.ranges = ranges;
          options.replication_factor = replicas;
        }) {
    h.run_for(3 * kSecond);
    // Each transfer replaces the directory's range map, so the loop needs a copy.
    const sharding::RangeMap map = coordinator.node->directory().range_map();
    for (const auto& span : map.spans({})) {
      if (coordinator.node->replicas().contains(span.range)) move_leader(span.range, coordinator);
    }
    REQUIRE(range_of("a") != range_of("b"));
  }
  RangeId range_of(const std::string& key) const {
    return coordinator.node->directory().range_map().locate({{}, sharding::key_slot(key)}).value();
  }
  static Replica& replica_of(test::HarnessNode& node, RangeId id) { return *node.node->replicas().at(id); }
  void move_leader(RangeId id, test::HarnessNode& to) {
    Request request{.kind = Request::Kind::kTransfer, .range = id};
    request.node = to.node->identity().node;
    if (!replica_of(to, id).leads()) order(request);
    REQUIRE(h.run_until([&] { return replica_of(to, id).leads(); }));
    h.run_for(100 * kMillisecond);
  }
  static const TransactionMetrics& metrics(test::HarnessNode& node) {
    return node.node->data_plane().counters().transactions;
  }
  // Another transaction holds the key for as long as its lease lasts, or until release().
  void lock(const std::string& key) {
    const std::array<std::string_view, 1> keys{key};
    sender().send(kLockStep, key, {"\x01other", {}, RowRequest{LockMode::kExclusive}.encode(), keys});
  }
  void release(const std::string& key) { sender().send(kAskAnchorStep, key, {"\x01other", {}, {}, {}}); }
  TransactionStepSender sender() { return coordinator.node->data_plane().transactions().make_step_sender({}); }
  // Adds 1 to `a` and `b`. The longer value makes the range of `anchor` decide.
  static Words increment(const std::string& anchor) {
    return {"EVAL",
            "redis.call('SET', '{' .. ARGV[1] .. '}pad', string.rep('x', 200)) "
            "return {redis.call('INCR', KEYS[1]), redis.call('INCR', KEYS[2])}",
            "2",
            "a",
            "b",
            anchor};
  }
  static std::string both(int count) {
    return "*2\r\n:" + std::to_string(count) + "\r\n:" + std::to_string(count) + "\r\n";
  }

  test::HarnessNode &coordinator = *nodes[0], &origin = *nodes[1], &third = *nodes[2];
};

TEST_CASE_METHOD(
    GatheredLeaders,
    "a transaction is coordinated by the node that leads all its ranges, and otherwise by the client's node") {
  Session& session = client(origin);
  CHECK(last_reply(session, {increment("a")}) == both(1));
  CHECK(last_reply(session, {{"SUNION", "s", "t", "u"}}) == "*0\r\n");
  CHECK(metrics(coordinator).committed.get() == 1);
  CHECK(metrics(coordinator).read.get() == 1);
  CHECK(metrics(origin).committed.get() + metrics(origin).read.get() == 0);

  move_leader(range_of("b"), third);
  CHECK(last_reply(session, {increment("a")}) == both(2));
  CHECK(metrics(origin).committed.get() == 1);
}

TEST_CASE_METHOD(GatheredLeaders, "a forwarded pipeline keeps its order and its errors") {
  Session& session = client(origin);
  send(session, {increment("a"), increment("b"), {"RENAME", "missing", "b"}, increment("a"), {"DEL", "a", "b"}});
  CHECK(replies(session, 5) == Words{both(1), both(2), "-ERR no such key\r\n", both(3), ":2\r\n"});
  CHECK(metrics(coordinator).groups.get() == 2);
}

TEST_CASE_METHOD(GatheredLeaders,
                 "transactions on a hot key share commits on one node, wherever their ranges are led") {
  if (GENERATE(false, true)) move_leader(range_of("b"), third);
  h.frame_delay = kMillisecond;
  std::vector<Session*> sessions;
  for (size_t i = 0; i < 12; ++i) sessions.push_back(&client(*nodes.at(i % nodes.size())));
  const auto run_rounds = [&](int rounds) {
    for (int round = 0; round < rounds; ++round) {
      for (Session* session : sessions) send(*session, {increment("a")});
      for (Session* session : sessions) REQUIRE(replies(*session, 1)[0].starts_with("*2"));
    }
  };
  run_rounds(10);
  const auto commits = [&] { return metrics(origin).groups.get() + metrics(third).groups.get(); };
  const uint64_t elsewhere = commits(), groups = metrics(coordinator).groups.get();
  run_rounds(10);
  CHECK(commits() == elsewhere);
  CHECK(metrics(coordinator).groups.get() - groups <= 30);
  CHECK(last_reply(*sessions[0], {increment("a")}) == both(241));
}

TEST_CASE_METHOD(GatheredLeaders, "a transaction does not wait for a hot key that it does not use") {
  move_leader(range_of("b"), third);
  h.frame_delay = kMillisecond;
  std::vector<Session*> sessions(12);
  for (Session*& session : sessions) session = &client(origin);
  for (Session* session : sessions) send(*session, {increment("a")});
  for (Session* session : sessions) REQUIRE(replies(*session, 1)[0].starts_with("*2"));
  std::string other = "c";
  while (range_of(other) == range_of("a") || range_of(other) == range_of("b")) other += 'c';
  move_leader(range_of(other), third);
  lock("a");
  send(*sessions[0], {{"MSET", "b", "1", other, "1"}});
  CHECK(replies(*sessions[0], 1, 100 * kMillisecond)[0] == "+OK\r\n");
}

TEST_CASE_METHOD(GatheredLeaders, "the long replies of a forwarded pipeline's reads are not logged") {
  Session& session = client(origin);
  const std::string member(20'000, 'm');
  REQUIRE(last_reply(session, {{"SADD", "s", member}}) == ":1\r\n");
  send(session, {increment("a"), increment("a"), {"SUNION", "s", "a-missing-set"}});
  CHECK(replies(session, 3) == Words{both(1), both(2), "*1\r\n" + test::bulk(member)});
  CHECK(metrics(coordinator).committed.get() == 0);
}

TEST_CASE_METHOD(GatheredLeaders, "the transaction of a half-closed client outlives a change of its leader") {
  Session& session = client(origin);
  lock("b");
  send(session, {increment("b")});
  h.run_for(kMillisecond);
  session.on_client_end();
  order({.kind = Request::Kind::kTransfer, .range = range_of("a"), .node = third.node->identity().node});
  REQUIRE(h.run_until([&] { return replica_of(third, range_of("a")).leads(); }, 100 * kMillisecond));
  release("b");
  CHECK(replies(session, 1)[0] == both(1));
}

TEST_CASE_METHOD(GatheredLeaders, "a forwarded transaction runs once, whenever its coordinator is cut off") {
  const std::string anchor = GENERATE("a", "b");
  const Duration delay = GENERATE(Catch::Generators::range(0, 8)) * kMillisecond;
  Session& session = client(origin);
  REQUIRE(last_reply(session, {increment(anchor)}) == both(1));
  h.frame_delay = kMillisecond;
  send(session, {increment(anchor)});
  h.run_for(delay);
  cut_off(coordinator);
  CHECK(replies(session, 1)[0] == both(2));
  h.cut.clear();
  h.run_for(3 * kSecond);
  CHECK(last_reply(session, {increment(anchor)}) == both(3));
}

TEST_CASE_METHOD(GatheredLeaders, "a transaction that was reported as not applied never commits") {
  Session& session = client(origin);
  REQUIRE(last_reply(session, {increment("b")}) == both(1));
  lock("b");
  send(session, {increment("b")});
  h.run_for(50 * kMillisecond);
  // The origin takes the connection for broken, asks for the outcome, and sends the transaction again.
  origin.node->data_plane().range_router().forwarding().peer_lost(coordinator.node->identity().node);
  h.run_for(50 * kMillisecond);
  release("b");
  CHECK(replies(session, 1)[0] == both(2));
  CHECK(last_reply(session, {increment("b")}) == both(3));
}

TEST_CASE_METHOD(GatheredLeaders, "a forwarded transaction that waits ends with its connection") {
  Session& session = client(origin);
  lock("b");
  send(session, {increment("b")});
  h.run_for(50 * kMillisecond);
  origin.node->data_plane().router().remove_session(session.id());
  h.run_for(50 * kMillisecond);
  release("b");
  CHECK(last_reply(client(third), {increment("b")}) == both(1));
}

TEST_CASE_METHOD(GatheredLeaders, "a blocking pop that was forwarded and found nothing is woken by a later push") {
  Session& session = client(origin);
  send(session, {{"BRPOP", "a", "b", "0"}});
  h.run_for(100 * kMillisecond);
  REQUIRE(metrics(coordinator).read.get() == 1);
  REQUIRE(metrics(origin).read.get() == 0);
  REQUIRE(last_reply(client(third), {{"LPUSH", "b", "x"}}) == ":1\r\n");
  CHECK(replies(session, 1, 100 * kMillisecond)[0] == "*2\r\n$1\r\nb\r\n$1\r\nx\r\n");
}

TEST_CASE_METHOD(GatheredLeaders, "a group that is too long for the event loop is halved, and keeps its order") {
  constexpr int kScripts = 128;
  const Words script{"EVAL", "redis.call('GET', KEYS[2]) return redis.call('INCR', KEYS[1])", "2", "a", "b"};
  Session& session = client(coordinator);
  Words expected;
  for (int i = 1; i <= kScripts; ++i) expected.push_back(":" + std::to_string(i) + "\r\n");
  send(session, Commands(kScripts, script));
  CHECK(replies(session, kScripts) == expected);
  CHECK(metrics(coordinator).groups.get() >= 2);
  CHECK(metrics(coordinator).groups.get() <= kScripts / 2);
}

TEST_CASE_METHOD(GatheredLeaders, "the members of a group with a long script queue for their locks only once more") {
  std::vector<Session*> sessions(8);
  for (Session*& session : sessions) session = &client(origin);
  const auto steps = [&] { return coordinator.node->data_plane().counters().replica.evaluations.get(); };
  const uint64_t before = steps();
  for (Session* session : sessions) send(*session, {{"EVAL", "for i = 1, 4e5 do end return 1", "2", "a", "b"}});
  for (Session* session : sessions) CHECK(replies(*session, 1)[0] == ":1\r\n");
  CHECK(steps() - before <= 2 * (sessions.size() + 1));  // Each attempt locks two ranges, and one attempt is lost.
}

TEST_CASE_METHOD(GatheredLeaders, "unrelated MSETs share commits on a busy node, but do not wait for each other") {
  const bool has_locked_key = GENERATE(false, true);
  std::vector<Session*> sessions(20);
  for (Session*& session : sessions) session = &client(coordinator);
  if (has_locked_key) lock("{b}10");
  h.frame_delay = kMillisecond;
  for (size_t i = 0; i < sessions.size(); ++i)
    send(*sessions[i], {{"MSET", "{a}" + std::to_string(i), "1", "{b}" + std::to_string(i), "1"}});
  for (size_t i = 0; i < sessions.size(); ++i)
    CHECK(replies(*sessions[i], 1, 50 * kMillisecond)[0] == (has_locked_key && i == 10 ? "" : "+OK\r\n"));
  if (has_locked_key) {
    release("{b}10");
    CHECK(replies(*sessions[10], 1)[0] == "+OK\r\n");
  } else {
    CHECK(metrics(coordinator).groups.get() == 5);
  }
  CHECK(last_reply(*sessions[0], {{"DBSIZE"}}) == ":40\r\n");
}

TEST_CASE_METHOD(GatheredLeaders,
                 "transactions that wait for different members of a commit group do not wait for each other") {
  std::vector<Session*> sessions(14);
  for (Session*& session : sessions) session = &client(coordinator);
  h.frame_delay = kMillisecond;
  lock("{b}locked");
  for (size_t i = 0; i < 12; ++i)
    send(*sessions[i], {{"MSET", "{a}" + std::to_string(i), "1", "{b}" + std::to_string(i), "1"}});
  // They come either before the mixed group has started, or while it commits.
  const Duration later = GENERATE(Duration{0}, 2500 * kMicrosecond);
  if (later != 0) h.run_for(later);
  send(*sessions[12], {{"EVAL", "return redis.call('INCR', KEYS[2])", "2", "{a}10", "{b}locked"}});
  send(*sessions[13], {{"EVAL", "return redis.call('INCR', KEYS[2])", "2", "{a}11", "{b}free"}});
  CHECK(replies(*sessions[13], 1, 50 * kMillisecond)[0] == ":1\r\n");
  release("{b}locked");
  CHECK(replies(*sessions[12], 1)[0] == ":1\r\n");
}

// Sets 64 keys, which lie in all ranges, and one that may be shared.
std::vector<std::string> wide_mset(size_t client, const std::string& last_key) {
  std::vector<std::string> words{"MSET"};
  for (int i = 0; i < 64; ++i) words.insert(words.end(), {std::to_string(client) + ":" + std::to_string(i), "1"});
  words.insert(words.end(), {last_key, "1"});
  return words;
}

TEST_CASE_METHOD(GatheredLeaders, "clients that keep writing to all ranges come to share one commit") {
  const bool has_common_key = GENERATE(false, true);
  move_leader(range_of("a"), origin);
  std::vector<Session*> sessions(6);
  for (Session*& session : sessions) session = &client(coordinator);
  h.frame_delay = kMillisecond;
  const auto commits_of_round = [&] {
    const uint64_t before = metrics(coordinator).groups.get();
    for (size_t i = 0; i < sessions.size(); ++i)
      send(*sessions[i], {wide_mset(i, has_common_key ? "common" : std::to_string(i))});
    for (Session* session : sessions) CHECK(replies(*session, 1)[0] == "+OK\r\n");
    h.run_for(10 * kMillisecond);
    return metrics(coordinator).groups.get() - before;
  };
  CHECK(commits_of_round() == 2);  // The first write has the node to itself, and does not wait.
  CHECK(commits_of_round() == 1);
  h.run_for(kSecond);
  CHECK(commits_of_round() == 2);
  CHECK(last_reply(*sessions[0], {{"DBSIZE"}}) == (has_common_key ? ":385\r\n" : ":390\r\n"));
}

TEST_CASE_METHOD(GatheredLeaders, "a write to all ranges does not wait for the locked key of another one") {
  std::vector<Session*> sessions(6);
  for (Session*& session : sessions) session = &client(coordinator);
  lock("3");
  h.frame_delay = kMillisecond;
  for (size_t i = 0; i < sessions.size(); ++i) send(*sessions[i], {wide_mset(i, std::to_string(i))});
  for (size_t i = 0; i < sessions.size(); ++i)
    CHECK(replies(*sessions[i], 1, 50 * kMillisecond)[0] == (i == 3 ? "" : "+OK\r\n"));
  release("3");
  CHECK(replies(*sessions[3], 1)[0] == "+OK\r\n");
}

TEST_CASE_METHOD(GatheredLeaders, "a transaction gets its turn although one write to all ranges is always under way") {
  // There are more writers than one commit takes, and the transaction needs a key of each.
  std::vector<Session*> writers(80);
  Words victim_write{GENERATE("MSET", "MSETNX")};
  h.frame_delay = kMillisecond;
  for (size_t i = 0; i < writers.size(); ++i) {
    send(*(writers[i] = &client(coordinator)), {wide_mset(i, std::to_string(i))});
    victim_write.insert(victim_write.end(), {std::to_string(i), "2"});
  }
  Session& victim = client(coordinator);
  std::string reply;
  for (int step = 0; step < 400 && reply.empty(); ++step) {
    if (step == 20) send(victim, {victim_write});
    h.run_for(kMillisecond / 2);
    for (size_t i = 0; i < writers.size(); ++i) {
      if (!take(*writers[i]).empty()) send(*writers[i], {wide_mset(i, std::to_string(i))});
    }
    reply = take(victim);
  }
  CHECK(reply == (victim_write[0] == "MSET" ? "+OK\r\n" : ":0\r\n"));
}

TEST_CASE("MSETs share no commit with those whose ranges may lose their quorum separately") {
  GatheredLeaders c(6, 2);
  // Returns a hash tag in each range that the coordinator shares with that node.
  const auto tags_with = [&](test::HarnessNode& other) {
    std::map<RangeId, std::string> by_range;
    for (int i = 0; i < 100; ++i) {
      const std::string tag = "{" + std::to_string(i) + "}";
      if (c.coordinator.node->replicas().contains(c.range_of(tag)) && other.node->replicas().contains(c.range_of(tag)))
        by_range[c.range_of(tag)] = tag;
    }
    REQUIRE(by_range.size() >= 2);
    return std::pair(by_range.begin()->second, by_range.rbegin()->second);
  };
  const auto healthy = tags_with(c.origin), doomed = tags_with(c.third);
  c.h.frame_delay = kMillisecond;
  c.cut_off(c.third);
  std::vector<Session*> sessions(20);
  for (size_t i = 0; i < sessions.size(); ++i) {
    const auto& [first, second] = i % 2 == 0 ? healthy : doomed;
    sessions[i] = &c.client(c.coordinator);
    c.send(*sessions[i], {{"MSET", first + std::to_string(i), "1", second + std::to_string(i), "1"}});
  }
  for (size_t i = 0; i < sessions.size(); i += 2) CHECK(c.replies(*sessions[i], 1, 50 * kMillisecond)[0] == "+OK\r\n");
}

TEST_CASE_METHOD(GatheredLeaders, "a long read in one pipeline does not split the commit group of a hot key") {
  REQUIRE(last_reply(client(origin), {{"SADD", "s", std::string(20'000, 'm')}}) == ":1\r\n");
  std::vector<Session*> sessions(16);
  for (Session*& session : sessions) session = &client(origin);
  h.frame_delay = kMillisecond;
  for (Session* session : sessions) {
    send(*session, {increment("a")});
    if (session == sessions[1]) send(*session, {{"SUNION", "s", "a-missing-set"}});
  }
  for (Session* session : sessions) CHECK(replies(*session, 1)[0].starts_with("*2"));
  CHECK(metrics(coordinator).groups.get() <= 2);
}

TEST_CASE_METHOD(GatheredLeaders, "a member of a group has no larger work budget than it would have alone") {
  Session& session = client(coordinator);
  REQUIRE(last_reply(session, {numbered({"SADD", "a"}, 20'000), {"SADD", "b", "1"}}) == ":1\r\n");
  Commands pipeline(30, {"MSET", "{a}x", "1", "{b}x", "1"});
  pipeline.push_back({"SUNIONSTORE", "{b}all", "a", "b"});
  h.background_hangs = true;
  send(session, pipeline);
  CHECK(replies(session, pipeline.size(), 200 * kMillisecond).back().empty());
  h.background_hangs = false;
  REQUIRE(h.run_until([&] { return last_reply(client(third), {{"SCARD", "{b}all"}}) == ":20000\r\n"; }));
}

TEST_CASE_METHOD(GatheredLeaders, "MSET replaces collections without reading strings", "[overwrite-keeps-elements]") {
  Session& session = client(origin);
  range = range_of("a");
  REQUIRE(last_reply(session, {{"MSET", "a", "1", "b", "1"}}) == "+OK\r\n");
  h.run_for(kSecond);
  const size_t rows_of_string = rows();
  REQUIRE(last_reply(session, {{"DEL", "a"}, numbered({"SADD", "a"}, 2000)}) == ":2000\r\n");
  CHECK(last_reply(session, {{"MSET", "a", "2", "b", "2"}}) == "+OK\r\n");
  h.run_for(kSecond);
  CHECK(rows() == rows_of_string);
  CHECK(last_reply(session, {{"DBSIZE"}}) == ":2\r\n");
}

TEST_CASE_METHOD(GatheredLeaders,
                 "a snapshot takes over the locks of a short transaction, but not those of a long one") {
  const auto renew = [&] {
    std::string reply;
    sender().send(kRenewStep, "b", {"\x01other", {}, "script", {}}, [&](std::string_view got) { reply = got; });
    return reply;
  };
  const bool is_long = GENERATE(false, true);
  lock("b");
  if (is_long) REQUIRE(renew() == kStepDone);
  std::optional<Result<Cut>> cut;
  third.node->data_plane().cuts().take_cluster_snapshot([&](Result<Cut> taken) { cut = std::move(taken); });
  REQUIRE(h.run_until([&] { return cut && *cut; }, kSecond));
  CHECK(renew() == (is_long ? kStepDone : kLocksLost));
}

TEST_CASE_METHOD(GatheredLeaders, "a snapshot during which a long transaction commits is not confirmed",
                 "[prepare-keeps-snapshot-lock]") {
  Session& session = client(coordinator);
  h.background_hangs = true;
  send(session, {{"EVAL", "for i = 1, 4e5 do end return redis.call('INCR', KEYS[1])", "2", "a", "b"}});
  h.run_for(kSecond);
  const std::string id = cut_step_id(third.node->identity().node, 7);
  const auto step = [&](const CommandSpec& spec, const std::string& token) {
    std::string hold, reply;
    put_varint(hold, kLockLease);
    const std::array<std::string_view, 5> argv{spec.name, {}, id, token, hold};
    third.node->data_plane().range_router().ask({&spec, argv, {}, 2, {}}, range_of("b"),
                                                [&](std::string_view got) { reply = got; });
    REQUIRE(h.run_until([&] { return !reply.empty(); }));
    return reply;
  };
  const std::optional<MarkAnswer> marked = MarkAnswer::decode(step(kMarkStep, {}));
  REQUIRE(marked);
  h.background_hangs = false;
  CHECK(replies(session, 1, kSecond)[0] == ":1\r\n");
  CHECK(step(kUnmarkStep, marked.value_or(MarkAnswer()).token) == kLocksLost);
}

}  // namespace
}  // namespace cairn::server
