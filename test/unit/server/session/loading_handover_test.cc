// A connection that began while its node loaded gets one reply for each command, and keeps what it has chosen.
#include <catch2/catch.hpp>

#include "server/session/answers/loading_session.h"
#include "test/support/node_harness.h"

using namespace cairn;
using namespace cairn::server;
using cairn::test::bulk;
using cairn::test::request;

namespace {

// Everything that the client reads, if a node that starts again takes the connection over between the two inputs.
std::string across_a_start(const std::string& before, const std::string& after, const std::string& password = "") {
  test::NodeHarness h;
  NodeOptions options = test::NodeHarness::options("one");
  options.bootstrap = true;
  options.whole = true;
  options.requirepass = password;
  const test::HarnessNode& first = h.start(options);
  REQUIRE(h.run_until([&] { return first.node->ready(nullptr); }));
  h.run_for(kSecond);  // it notes the level of its cluster
  h.stop("one:7379");
  test::HarnessNode& node = h.start(options);

  LoadingSink sink(h.machine.clock, password, {{"hz", "10"}}, [] { return std::pair<uint64_t, uint64_t>(1, 4); });
  LoadingSession loading(node.session->id(), sink, {});
  loading.run_or_hold_client_input(before);
  LoadingSession::go_on(loading.take_state_for_handover(), *node.session);
  node.session->on_input(after);
  std::string replies;
  h.run_until(
      [&] {
        node.session->go_on();
        replies += node.take();
        return false;
      },
      3 * kSecond);
  return replies;
}

}  // namespace

TEST_CASE("the loaded node answers a SELECT that came while it loaded") {
  CHECK(across_a_start("SELECT 1\r\n", "SET a 1\r\nGET a\r\nSELECT 0\r\nGET a\r\n") ==
        "+OK\r\n+OK\r\n" + bulk("1") + "+OK\r\n$-1\r\n");
  CHECK(across_a_start("SELECT 77\r\n", "ECHO a\r\n") == "-ERR DB index is out of range\r\n" + bulk("a"));
  CHECK(across_a_start("MULTI\r\nSELECT 1\r\n", "EXEC\r\n") == "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
}

TEST_CASE("a connection keeps its login, name, protocol and reply mode when the node finishes loading") {
  CHECK(across_a_start("AUTH pw\r\nCLIENT SETNAME n\r\nAUTH pw\r\n", "CLIENT GETNAME\r\n", "pw") ==
        "+OK\r\n+OK\r\n+OK\r\n" + bulk("n"));
  CHECK(across_a_start("HELLO 3 AUTH default pw\r\nHELLO 3 SETNAME n\r\n", "GET a\r\n", "pw").ends_with("_\r\n"));
  CHECK(across_a_start("HELLO 3\r\nHELLO\r\n", "GET a\r\n").ends_with("_\r\n"));
  CHECK(across_a_start("CLIENT REPLY SKIP\r\nNOSUCH\r\n", "ECHO a\r\n") == bulk("a"));
  CHECK(across_a_start("CLIENT REPLY SKIP\r\n", "ECHO a\r\nECHO b\r\n") == bulk("b"));
  CHECK(across_a_start("CLIENT REPLY OFF\r\nMULTI\r\nINCR a\r\n", "EXEC\r\nCLIENT REPLY ON\r\nGET a\r\n") ==
        "+OK\r\n" + bulk("1"));
  CHECK(across_a_start("QUIT\r\nECHO a\r\n", "") == "+OK\r\n");
  CHECK(across_a_start("CONFIG SET hz 5\r\n", "").starts_with("-LOADING"));
}

TEST_CASE("a transaction that spans the end of loading behaves like any other") {
  const std::string failed = across_a_start("MULTI\r\nSET a 1\r\nNOSUCH\r\n", "EXEC\r\nGET a\r\n");
  CHECK(failed.ends_with("-EXECABORT Transaction discarded because of previous errors.\r\n$-1\r\n"));
  CHECK(across_a_start("MULTI\r\nWATCH a\r\nINCR a\r\n", "EXEC\r\n") ==
        "+OK\r\n-ERR WATCH inside MULTI is not allowed\r\n+QUEUED\r\n*1\r\n:1\r\n");
  CHECK(across_a_start("MULTI\r\nINCR a\r\nCAIRN.WITH ALL EXEC\r\n", "GET a\r\n") ==
        "+OK\r\n+QUEUED\r\n-LOADING cairn is loading the dataset in memory\r\n$-1\r\n");
  CHECK(across_a_start("MULTI\r\nFCALL f 0\r\n", "DISCARD\r\n") == "+OK\r\n+QUEUED\r\n+OK\r\n");
}

TEST_CASE("a command with many arguments may arrive partly before and partly after the end of loading") {
  std::vector<std::string> argv{"RPUSH", "list"};
  argv.resize(3002, "element");
  const std::string command = request(argv);
  const size_t cut = command.size() - 100;
  CHECK(across_a_start(command.substr(0, cut), command.substr(cut)) == ":3000\r\n");
}
