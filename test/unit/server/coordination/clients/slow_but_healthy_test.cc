// Distant nodes and long queues are no failures: no command gets an error for them, and none loses its turn.
#include <catch2/catch.hpp>

#include "server/call/standstill.h"
#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

// The keys `a` and `b` lie in different ranges.
struct ImpatientCluster : test::QuietRange {
  ImpatientCluster()
      : QuietRange([](size_t /*node*/, NodeOptions& options) {
          options.balance = false;
          options.ranges = 4;
          options.wait_for_leader = 2 * kSecond;
        }) {
    h.run_for(3 * kSecond);
  }
  test::HarnessNode& beside_leader_of(const std::string& key) {
    return nodes[0] != &leader_of(key) ? *nodes[0] : *nodes[1];
  }
  void create_unique_index() {
    const Words create{"FT.CREATE", "i", "PREFIX", "1", "", "SCOPE", "GLOBAL", "SCHEMA", "mail", "TAG", "UNIQUE"};
    REQUIRE(last_reply(client(*nodes[0]), {create}) == "+OK\r\n");
    h.run_for(3 * kSecond);
  }
  // The leader sends this command back, because it gives the hash a new term.
  static Words new_mail(const std::string& key, const std::string& dump) {
    return {"RESTORE", key, "0", dump, "REPLACE"};
  }
  std::string dump_of_mail(const std::string& mail) {
    Session& session = client(*nodes[0]);
    send(session, {{"HSET", "model", "mail", mail}, {"DUMP", "model"}, {"DEL", "model"}});
    const std::string reply = replies(session, 3)[1];
    const size_t start = reply.find('\n') + 1;
    return reply.substr(start, reply.size() - start - 2);
  }
};

TEST_CASE_METHOD(ImpatientCluster, "a forwarded command waits as long as the queue of its key moves") {
  Session &script = client(leader_of("a")), &waiter = client(beside_leader_of("a"));
  h.background_hangs = true;
  send(script, {long_script("return redis.call('INCR', KEYS[1])", "a")});
  h.run_for(kSecond);
  const Words command = GENERATE(Words{"INCR", "a"}, Words{"EXISTS", "a", "a", "b"});
  send(waiter, {command});
  CHECK(replies(waiter, 1, 25 * kSecond)[0].empty());
  h.background_hangs = false;
  CHECK(replies(waiter, 1)[0] == ":2\r\n");
}

TEST_CASE_METHOD(
    ImpatientCluster,
    "a cross-range transaction that waits for a busy key keeps its place in the queue and its other locks") {
  const std::string busy = GENERATE("a", "b");
  Session &script = client(leader_of(busy)), &later = client(leader_of(busy));
  Session& across = client(*nodes.at(GENERATE(0U, 1U, 2U)));
  h.background_hangs = true;
  send(script, {long_script("return redis.call('INCR', KEYS[1])", busy)});
  h.run_for(kSecond);
  send(across, {{"MSET", "a", "first", "b", "first"}});
  h.run_for(kSecond / 2);
  send(later, {{"GETSET", busy, "second"}});
  h.run_for(6 * kSecond);
  h.background_hangs = false;
  CHECK(replies(across, 1)[0] == "+OK\r\n");
  CHECK(replies(later, 1)[0] == test::bulk("first"));
}

TEST_CASE_METHOD(ImpatientCluster,
                 "a client that has been blocked on two slots for long is still served after a leadership transfer") {
  test::HarnessNode &first = leader_of("a"), &heir = beside_leader_of("a");
  Session& waiter = client(heir);
  send(waiter, {{"BLPOP", "a", "b", "0"}});
  h.run_for(3 * kSecond);
  range = first.node->directory().range_map().locate({{}, sharding::key_slot("a")}).value();
  h.frame_delay = 10 * kMillisecond;
  order({.kind = Request::Kind::kTransfer, .range = range, .node = heir.node->identity().node});
  REQUIRE(h.run_until([&] { return replica(heir).leads(); }));
  REQUIRE(last_reply(client(first), {{"RPUSH", "a", "job"}}) == ":1\r\n");
  CHECK(replies(waiter, 1)[0] == "*2\r\n" + test::bulk("a") + test::bulk("job"));
}

TEST_CASE_METHOD(ImpatientCluster,
                 "writes that become transactions one after another all run, also after a half-close") {
  create_unique_index();
  Session& session = client(GENERATE(true, false) ? leader_of("a") : beside_leader_of("a"));
  Commands commands;
  for (int i = 0; i < 12; ++i) commands.push_back(new_mail("a", dump_of_mail("m" + std::to_string(i))));
  h.frame_delay = 40 * kMillisecond;
  send(session, commands);
  if (GENERATE(false, true)) session.on_client_end();
  CHECK(replies(session, commands.size(), 60 * kSecond) == Words(commands.size(), "+OK\r\n"));
  CHECK(last_reply(client(*nodes[0]), {{"HGET", "a", "mail"}}) == test::bulk("m11"));
}

TEST_CASE_METHOD(ImpatientCluster, "commands behind a script that leaves its slot wait for it, however long it takes") {
  Session& session = client(beside_leader_of("a"));
  const auto script = [](const std::string& other) {
    return Words{"EVAL", "if ARGV[1] ~= '' then redis.call('INCR', ARGV[1]) end return redis.call('INCR', KEYS[1])",
                 "1", "a", other};
  };
  REQUIRE(last_reply(session, {script("")}) == ":1\r\n");
  h.background_hangs = true;
  send(client(leader_of("b")), {long_script("return redis.call('INCR', KEYS[1])", "b")});
  h.run_for(kSecond);
  send(session, {script("b"), {"INCR", "a"}, {"INCR", "a"}});
  h.run_for(5 * kSecond);
  h.background_hangs = false;
  CHECK(replies(session, 3) == Words{":2\r\n", ":3\r\n", ":4\r\n"});
}

TEST_CASE_METHOD(ImpatientCluster,
                 "a waiting transaction whose client has disconnected does not overwrite a newer write") {
  const std::string busy = GENERATE("a", "b"), other = busy == "a" ? "b" : "a";
  Session &closing = client(beside_leader_of(busy)), &again = client(beside_leader_of(busy));
  h.background_hangs = true;
  send(client(leader_of(busy)), {long_script("return redis.call('INCR', KEYS[1])", busy)});
  h.run_for(kSecond);
  send(closing, {{"MSET", "a", "old", "b", "old"}});
  h.run_for(kSecond);
  closing.on_client_end();
  send(again, {{"SET", other, "new"}});
  h.run_for(3 * kSecond);
  h.background_hangs = false;
  CHECK_THAT(replies(closing, 1)[0], Catch::Contains("closed the connection"));
  CHECK(replies(again, 1)[0] == "+OK\r\n");
  CHECK(last_reply(again, {{"GET", other}}) == test::bulk("new"));
}

TEST_CASE_METHOD(ImpatientCluster, "a leader that has stood still runs a forwarded write only if its client waits") {
  Session &writer = client(beside_leader_of("a")), &reader = client(beside_leader_of("a"));
  REQUIRE(last_reply(writer, {{"SET", "a", "first"}}) == "+OK\r\n");
  const bool closes = GENERATE(false, true), stands_still = GENERATE(false, true);
  send(writer, {{"SET", "a", "second"}});
  if (closes) writer.on_client_end();
  if (stands_still) h.machine.clock.advance(Standstill::kGap + kMillisecond);
  const bool runs = !(closes && stands_still);
  CHECK(replies(writer, 1)[0] == (runs ? "+OK\r\n" : "-" + std::string(kClientClosed) + "\r\n"));
  CHECK(last_reply(reader, {{"GET", "a"}}) == test::bulk(runs ? "second" : "first"));
}

TEST_CASE_METHOD(ImpatientCluster,
                 "a pipelined DEL does not overtake an earlier write that needs the unique value it would free") {
  create_unique_index();
  const std::string dump = dump_of_mail("ada");
  Session& session = client(*nodes.at(GENERATE(0U, 1U, 2U)));
  REQUIRE(last_reply(session, {{"HSET", "b", "mail", "ada"}}) == ":1\r\n");
  const Words script{"EVAL", "return ARGV[1] == '' or redis.call('HSET', KEYS[1], 'mail', ARGV[1])", "1", "a", "ada"};
  REQUIRE(last_reply(session, {{script[0], script[1], "1", "a", ""}}) == ":1\r\n");
  const Words write = GENERATE_COPY(Words{"HSETNX", "a", "mail", "ada"},
                                    Words{"HSETEX", "a", "FIELDS", "1", "mail", "ada"}, new_mail("a", dump), script);
  send(session, {write, {"DEL", "b"}});
  const Words got = replies(session, 2);
  CHECK_THAT(got[0], Catch::Contains("unique index"));
  CHECK(got[1] == ":1\r\n");
}

TEST_CASE_METHOD(ImpatientCluster, "a session sees what its blocking command has moved between two slots") {
  Session& session = client(*nodes.at(GENERATE(0U, 1U, 2U)));
  h.frame_delay = kMillisecond;
  send(session, {{"CAIRN.CONSISTENCY", "SESSION"}, {"RPUSH", "a", "job"}, {"LLEN", "a"}, {"LLEN", "b"}});
  REQUIRE(replies(session, 4) == Words{"+OK\r\n", ":1\r\n", ":1\r\n", ":0\r\n"});
  send(session,
       {{"LLEN", "a"}, {"LLEN", "b"}, {"BLMOVE", "a", "b", "LEFT", "LEFT", "0"}, {"LLEN", "a"}, {"LLEN", "b"}});
  CHECK(replies(session, 5) == Words{":1\r\n", ":0\r\n", test::bulk("job"), ":0\r\n", ":1\r\n"});
}

}  // namespace
}  // namespace cairn::server
