// Each check of CommandAdmission, in their order, on one session without a node.
#include <catch2/catch.hpp>

#include "server/call/trace/tracer.h"
#include "server/commands/acl/user_table.h"
#include "test/support/session_harness.h"

namespace cairn::server::admission_test {
namespace {
using Catch::Contains;
using Catch::StartsWith;
using Currency = ClusterWideValues::Currency;

struct MemoryUserStore final : UserStore {
  explicit MemoryUserStore(SessionHub& owner) : hub(owner) {}
  Standing user_table_freshness() override { return state; }
  Standing freshness_for_change() override { return state; }
  bool has_lease() const override { return state == Standing::kCurrent; }
  bool is_only_too_old() const override { return only_too_old; }
  void edit_user_table(Edit change, ReplyDone done, const acl::Intent& /*intent*/) override {
    auto table = std::make_shared<acl::UserTable>(*hub.users.table());
    REQUIRE(change(*table).has_value());
    hub.users.adopt(std::move(table));
    hub.follow_users();
    done("+OK\r\n");
  }
  SessionHub& hub;
  Standing state = Standing::kCurrent;
  bool only_too_old = false;
};

struct CountingTracer final : Tracer {
  TraceId begin_trace(uint64_t /*session*/) override { return full ? 0 : ++begun; }
  void collect_trace_and_reply(TraceId /*trace*/, std::string reply, int /*proto*/,
                               std::function<void(std::string_view)> done) override {
    ++ended;
    done(reply);
  }
  void cancel(TraceId /*trace*/) override { ++ended; }
  bool full = false;
  uint64_t begun = 0, ended = 0;
};

struct Connection : test::SessionHarness {
  Connection() {
    hub.users.store = &users;
    hub.tracer = &tracer;
  }
  std::string send(const std::vector<std::string>& words) { return (*this)(words); }
  std::string set() { return send({"SET", "k", "v"}); }
  std::string resume() {
    hub.resume_postponed();
    return take();
  }
  void reconnect() {
    hub.remove(session->id());
    session = std::make_unique<Session>(43, sink, options);
    hub.add(*session);
  }
  void set_user(const std::string& rule) {
    Session admin(7, sink, options);
    hub.add(admin);
    admin.on_input(test::request({"ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all", rule}));
    hub.remove(admin.id());
    REQUIRE(admin.output().take() == ok);
  }
  void pause_writes() { hub.pause(PauseMode::kWrites, kSecond, 0); }

  const std::string ok = "+OK\r\n";
  SessionHub& hub = sink.shared;
  MemoryUserStore users{hub};
  CountingTracer tracer;
};
}  // namespace

TEST_CASE_METHOD(Connection, "only a SCAN may start while SCANs are in progress", "[admission]") {
  sink.late = true;
  send({"SCAN", "0"});
  send({"SCAN", "0"});
  set();
  CHECK(session->outstanding_commands() == 2);
  CHECK(test::rows_of(*this) == 0);
  hand_over_all();
  CHECK(take().ends_with(ok));
}

TEST_CASE_METHOD(Connection, "a traced command waits for earlier replies, and runs without its prefix", "[admission]") {
  sink.late = true;
  set();
  send({"CAIRN.TRACE", "GET", "k"});
  CHECK(tracer.begun == 0);
  hand_over_all();
  CHECK(take() == ok + test::bulk("v"));
  CHECK(tracer.ended == 1);
}

TEST_CASE_METHOD(Connection, "an unknown command is refused without waiting", "[admission]") {
  hub.pause(PauseMode::kAll, kSecond, 0);
  CHECK_THAT(send({"SETT", "k"}), StartsWith("-ERR unknown command 'SETT'"));
  CHECK_THAT(send({"CAIRN.TRACE", "SETT"}), StartsWith("-ERR unknown command 'SETT'"));
  CHECK(tracer.begun == tracer.ended);
}

TEST_CASE_METHOD(Connection, "commands still run after a half-close, but not after the client has given up",
                 "[admission]") {
  session->on_client_end();
  CHECK(set() == ok);
  session->on_client_end(true);
  CHECK_THAT(set(), Contains(std::string(kClientClosed)));
  CHECK(sink.executed == 1);
}

TEST_CASE_METHOD(Connection, "a command waits until the node knows whether its users are current", "[admission]") {
  hub.users.starts = true;
  users.state = UserStore::Standing::kAsking;
  CHECK(set().empty());
  users.state = UserStore::Standing::kOutdated;
  CHECK_THAT(resume(), StartsWith("-CLUSTERDOWN this node cannot tell whether its users"));
  users.state = UserStore::Standing::kCurrent;
  CHECK(set() == ok);
}

TEST_CASE_METHOD(Connection, "CLIENT PAUSE WRITE holds only valid writes", "[admission]") {
  pause_writes();
  CHECK(send({"GET", "k"}) == "$-1\r\n");
  CHECK_THAT(send({"SET", "k"}), StartsWith("-ERR wrong number"));
  SECTION("until the pause ends") {
    CHECK(set().empty());
    hub.unpause();
    CHECK(take() == ok);
  }
  SECTION("a token is a write, and a client that has closed its side does not wait") {
    CHECK(send({"CAIRN.ONCE", "token", "GET", "k"}).empty());
    session->on_client_end();
    CHECK_THAT(take(), Contains(std::string(kClientClosed)));
  }
}

TEST_CASE_METHOD(Connection, "FCALL waits until the function libraries are current", "[admission]") {
  sink.peers.metadata = Currency::kAsking;
  CHECK(set() == ok);
  CHECK(send({"FCALL", "f", "0"}).empty());
  sink.peers.metadata = Currency::kUnknown;
  CHECK_THAT(resume(), StartsWith("-CLUSTERDOWN this node cannot tell whether its functions"));
}

TEST_CASE_METHOD(Connection, "a write is refused if its database cannot get a keyspace", "[admission]") {
  REQUIRE(send({"SELECT", "3"}) == ok);
  CHECK(set() == "-ERR this node has no cluster\r\n");
  CHECK(sink.executed == 0);
}

TEST_CASE_METHOD(Connection, "a trace begins once, and only if the node has room for it", "[admission]") {
  pause_writes();
  CHECK(send({"CAIRN.TRACE", "SET", "k", "v"}).empty());
  hub.unpause();
  CHECK(take() == ok);
  CHECK(tracer.begun == 1);
  tracer.full = true;
  CHECK_THAT(send({"CAIRN.TRACE", "SET", "k", "v"}), StartsWith("-BUSY"));
  CHECK(sink.executed == 1);
}

TEST_CASE_METHOD(Connection, "a wrong subcommand or arity is refused", "[admission]") {
  CHECK_THAT(send({"CLIENT", "NOTHING"}), StartsWith("-ERR unknown subcommand"));
  CHECK_THAT(send({"GET"}), StartsWith("-ERR wrong number"));
  REQUIRE(send({"MULTI"}) == ok);
  CHECK_THAT(send({"EXEC", "now"}), StartsWith("-EXECABORT Transaction discarded because of: wrong number"));
  CHECK(set() == ok);
}

TEST_CASE_METHOD(Connection, "authentication is checked after the arity", "[admission]") {
  sink.password = "secret";
  reconnect();
  CHECK_THAT(send({"GET"}), StartsWith("-ERR wrong number"));
  CHECK_THAT(set(), StartsWith("-NOAUTH"));
  CHECK(send({"AUTH", "secret"}) == ok);
  CHECK(set() == ok);
}

TEST_CASE_METHOD(Connection, "a Sentinel port admits no command on keys", "[admission]") {
  options.sentinel_port = true;
  reconnect();
  CHECK_THAT(set(), StartsWith("-ERR this is a Sentinel port"));
  CHECK(send({"PING"}) == "+PONG\r\n");
}

TEST_CASE_METHOD(Connection, "the ACL applies behind every prefix", "[admission]") {
  set_user("-set");
  REQUIRE(send({"AUTH", "app", "secret"}) == ok);
  CHECK_THAT(set(), StartsWith("-NOPERM"));
  CHECK_THAT(send({"CAIRN.ONCE", "token", "SET", "k", "v"}), StartsWith("-NOPERM"));
  CHECK_THAT(send({"CAIRN.TRACE", "CAIRN.WITH", "ALL", "SET", "k", "v"}), StartsWith("-NOPERM"));
  CHECK(send({"GET", "k"}) == "$-1\r\n");
}

TEST_CASE_METHOD(Connection, "a node that has not joined only sets up connections and tells its state", "[admission]") {
  sink.cluster_level = 0;
  sink.shared.keyspaces.known = false;
  using Words = std::vector<std::string>;
  for (const Words& words :
       {Words{"SET", "k", "v"}, Words{"LPUSH", "l", "v"}, Words{"SUBSCRIBE", "news"}, Words{"PUBLISH", "news", "v"},
        Words{"FUNCTION", "LIST"}, Words{"CLIENT", "TRACKING", "ON"}, Words{"CAIRN.WITH", "ONE", "GET", "k"},
        Words{"CAIRN.ONCE", "token", "SET", "k", "v"}, Words{"ACL", "SETUSER", "u"},
        Words{"CONFIG", "SET", "notify-keyspace-events", "KEA"}})
    CHECK(send(words) == "-CLUSTERDOWN this node is not a member of its cluster yet\r\n");
  CHECK(sink.executed == 0);
  CHECK(send({"PING"}) == "+PONG\r\n");
  CHECK(send({"CLIENT", "SETNAME", "me"}) == ok);
  CHECK_THAT(send({"INFO", "server"}), StartsWith("$"));
}

TEST_CASE_METHOD(Connection, "a subscriber may run other commands only with RESP3", "[admission]") {
  const bool resp3 = GENERATE(false, true);
  send({"HELLO", resp3 ? "3" : "2"});
  send({"SUBSCRIBE", "news"});
  CHECK_THAT(set(), StartsWith(resp3 ? ok : "-ERR Can't execute 'set'"));
}

TEST_CASE_METHOD(Connection, "a prefix that does not fit its command is refused", "[admission]") {
  CHECK_THAT(send({"CAIRN.ONCE", "token", "FLUSHDB"}), StartsWith("-ERR FLUSHDB cannot have a token"));
  REQUIRE(send({"MULTI"}) == ok);
  CHECK_THAT(send({"CAIRN.TRACE", "GET", "k"}), StartsWith("-ERR"));
  CHECK_THAT(send({"EXEC"}), StartsWith("-EXECABORT"));
}

TEST_CASE_METHOD(Connection, "a command that was held behind earlier replies is checked again", "[admission]") {
  set_user("+flushdb");
  REQUIRE(send({"AUTH", "app", "secret"}) == ok);
  sink.late = true;
  set();
  send({"FLUSHDB"});
  std::string error = "NOPERM";
  SECTION("its user has lost the permission") { set_user("-flushdb"); }
  SECTION("its client has given up") {
    session->on_client_end(true);
    error = kClientClosed;
  }
  hand_over_all();
  CHECK_THAT(take(), StartsWith(ok + "-" + error));
  CHECK(test::rows_of(*this) == 1);
}

}  // namespace cairn::server::admission_test
