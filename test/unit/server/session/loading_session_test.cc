// What a client gets while the node loads its data, and what the session that follows knows of it.
#include <catch2/catch.hpp>

#include "server/commands/info/command_info.h"
#include "server/session/answers/loading_session.h"
#include "test/support/node_harness.h"

using namespace cairn;
using namespace cairn::server;
using cairn::test::bulk;
using cairn::test::NodeHarness;
using cairn::test::request;

namespace {

const std::string kLoadingReply = "-LOADING cairn is loading the dataset in memory\r\n";

struct Early {
  storage::test::Machine machine;
  LoadingSink sink;
  LoadingSession session;

  explicit Early(const std::string& password = "")
      : sink(machine.clock, password, {{"port", "6379"}}, [] { return std::pair<uint64_t, uint64_t>(1, 4); }),
        session(7, sink, {}) {}
  std::string send(const std::string& input) {
    session.run_or_hold_client_input(input);
    return std::exchange(session.output(), {});
  }
  std::string ask(const std::vector<std::string>& argv) { return send(request(argv)); }
};

}  // namespace

TEST_CASE("while a node loads, commands about the connection are answered and all others get LOADING") {
  Early e;
  CHECK(e.ask({"GET", "a"}) == kLoadingReply);
  CHECK(e.ask({"PING"}) == kLoadingReply);
  CHECK(e.ask({"MGET", "a", "b", "c"}) == kLoadingReply);
  CHECK(e.ask({"FLUSHALL"}) == kLoadingReply);
  CHECK(e.ask({"SCAN", "0"}) == kLoadingReply);
  CHECK(e.ask({"WATCH", "a"}) == kLoadingReply);
  CHECK(e.ask({"CLUSTER", "SLOTS"}) == kLoadingReply);
  CHECK(e.ask({"CLIENT", "PAUSE", "1000"}) == kLoadingReply);
  CHECK(e.send("PING\r\n") == kLoadingReply);
  CHECK(e.ask({"ECHO", "a"}) == bulk("a"));
  CHECK(e.ask({"CLIENT", "ID"}) == ":7\r\n");
  CHECK(e.ask({"INFO", "persistence"}).find("loading:1\r\n") != std::string::npos);
  CHECK(e.ask({"INFO"}).find("loading_loaded_perc:25.00\r\n") != std::string::npos);
  CHECK(e.ask({"NOSUCH"}).starts_with("-ERR unknown command"));
  CHECK(e.ask({"GET"}).starts_with("-ERR wrong number"));
  CHECK(e.ask({"CLIENT", "NOSUCH"}).starts_with("-ERR unknown subcommand"));
  CHECK(e.send(request({"CLIENT", "REPLY", "SKIP"}) + request({"GET", "a"}) + request({"ECHO", "b"})) == bulk("b"));
  CHECK(e.ask({"QUIT"}) == "+OK\r\n");
  CHECK(e.session.wants_close());
}

TEST_CASE("a loading node answers admin commands only after a login, since it may have missed the first password") {
  CHECK(Early().ask({"CONFIG", "GET", "port"}) == kLoadingReply);
  Early e("secret");
  REQUIRE(e.ask({"AUTH", "secret"}) == "+OK\r\n");
  CHECK(e.ask({"CONFIG", "GET", "port"}).contains("6379"));
}

TEST_CASE("SUBSCRIBE, MONITOR and CLIENT TRACKING wait until the node has loaded") {
  const std::string listen = GENERATE("SUBSCRIBE c\r\n", "MONITOR\r\n", "CLIENT TRACKING ON\r\n");
  Early e;
  CHECK(e.ask({"PUBLISH", "c", "x"}) == kLoadingReply);
  CHECK(e.ask({"PUBSUB", "CHANNELS"}) == kLoadingReply);
  CHECK(e.ask({"CONFIG", "SET", "notify-keyspace-events", "KA"}) == kLoadingReply);
  CHECK(e.send(listen + "ECHO a\r\n").empty());
  CHECK(e.session.take_state_for_handover().input == listen + "ECHO a\r\n");
}

TEST_CASE("every command is answered or waits while a node loads") {
  const auto check = [](std::vector<std::string> argv, int arity) {
    argv.resize(std::max<size_t>(argv.size(), std::abs(arity)), "1");
    Early e;
    INFO(request(argv));
    const std::string reply = e.ask(argv);
    CHECK(reply.empty() == e.session.paused());
  };
  for (const CommandSpec& spec : command_table()) check({std::string(spec.name)}, spec.arity);
  for (const SubcommandSpec& sub : subcommand_table())
    check({std::string(sub.container), std::string(sub.name)}, sub.arity);
}

TEST_CASE("a password is asked for while a node loads") {
  Early e("secret");
  CHECK(e.ask({"GET", "a"}).starts_with("-NOAUTH"));
  CHECK(e.ask({"AUTH", "wrong"}).starts_with("-WRONGPASS"));
  CHECK(e.ask({"AUTH", "secret"}) == "+OK\r\n");
  CHECK(e.ask({"GET", "a"}) == kLoadingReply);
  CHECK(e.session.take_state_for_handover().client.authenticated);
}

TEST_CASE("a connection's state and partial input carry over when the node finishes loading") {
  const bool in_transaction = GENERATE(false, true);
  Early e;
  e.ask({"CLIENT", "SETNAME", "first"});
  e.ask({"HELLO", "3"});
  e.ask({"CLIENT", "SETNAME", "second"});
  e.ask({"MULTI"});
  CHECK(e.ask({"SET", "a", "1"}) == "+QUEUED\r\n");
  if (!in_transaction) CHECK(e.ask({"EXEC"}) == kLoadingReply);
  const std::string half = request({"APPEND", "a", "2"});
  CHECK(e.send(half.substr(0, 12)).empty());
  LoadingSession::Rest rest = e.session.take_state_for_handover();
  CHECK(rest.input == half.substr(0, 12));

  NodeHarness h;
  NodeOptions options = NodeHarness::options("one");
  options.bootstrap = true;
  test::HarnessNode& n = h.start(options);
  REQUIRE(h.run_until([&] { return n.node->ready(nullptr); }));
  rest.client.id = n.session->id();
  LoadingSession::go_on(std::move(rest), *n.session);
  CHECK(n.take().empty());
  CHECK(n.session->client().proto == 3);
  CHECK(n.session->client().name == "second");
  n.session->on_input(half.substr(12) + (in_transaction ? request({"EXEC"}) : ""));
  const std::string expected = in_transaction ? "+QUEUED\r\n*2\r\n+OK\r\n:2\r\n" : ":1\r\n";
  std::string got;
  h.run_until([&] { return (got += n.take()).size() >= expected.size(); });
  CHECK(got == expected);
}

TEST_CASE("what a connection may leave waiting while a node loads is bounded") {
  Early e;
  const std::string large = request({"SET", "a", std::string(2u << 20, 'x')});
  size_t sent = 0;
  while (!e.session.paused()) {
    CHECK(e.send(large.substr(sent, 65536)).empty());
    sent += 65536;
  }
  CHECK(sent <= (1u << 20) + 65536);
  CHECK(e.session.take_state_for_handover().input == large.substr(0, sent));

  Early other;
  other.send("*2\r\n$3\r\nGET\r\n$600000000\r\n");  // a protocol error
  CHECK(other.session.wants_close());
}
