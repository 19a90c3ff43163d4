// What a client is told at the limits of a command, and that nothing has happened then.
#include <catch2/catch.hpp>

#include "server/commands/transaction.h"
#include "server/resp/reply_limit.h"
#include "test/support/node_harness.h"

using namespace cairn;
using namespace cairn::server;
using cairn::test::bulk;
using cairn::test::HarnessNode;
using cairn::test::NodeHarness;
using cairn::test::request;

namespace {
struct OneNode {
  NodeHarness h;
  HarnessNode* n = nullptr;

  OneNode() {
    NodeOptions options = NodeHarness::options("one");
    options.bootstrap = true;
    options.whole = true;
    options.log.segment_bytes = options.log.first_segment_bytes = 64 << 20;
    n = &h.start(options);
    REQUIRE(h.run_until([&] { return n->node->ready(nullptr); }));
  }
  // To one or several commands; `bytes`: of all replies, if they come one after another.
  std::string send(const std::string& input, size_t bytes) {
    n->session->on_input(input);
    std::string got;
    h.run_until([&] { return (got += n->take()).size() >= bytes; });
    return got;
  }
  std::string operator()(const std::vector<std::string>& argv) { return send(request(argv), 1); }
};

std::vector<std::string> with_repeated(std::vector<std::string> argv, const std::string& argument, size_t times) {
  argv.insert(argv.end(), times, argument);
  return argv;
}
const std::string kTooLong = "-" + std::string(kReplyTooLong) + "\r\n";
}  // namespace

TEST_CASE("a reply above its limit is refused before it is built, and the command has no effects") {
  OneNode one;
  const std::string large(32 << 20, 'x');
  REQUIRE(one({"SET", "k", large}) == "+OK\r\n");
  REQUIRE(one({"HSET", "h", "f", large}) == ":1\r\n");
  CHECK(one(with_repeated({"MGET"}, "k", 10'000)) == kTooLong);
  CHECK(one(with_repeated({"HMGET", "h"}, "f", 10'000)) == kTooLong);
  CHECK(one({"HRANDFIELD", "h", "-100000", "WITHVALUES"}) == kTooLong);

  const std::string ok = "+OK\r\n", queued = "+QUEUED\r\n";
  std::string input = request({"MULTI"}) + request({"SET", "other", "1"});
  std::string expected = ok + queued;
  for (int i = 0; i < 100; ++i) {
    input += request({"GET", "k"});
    expected += queued;
  }
  CHECK(one.send(input + request({"EXEC"}), expected.size() + kTooLong.size()) == expected + kTooLong);
  CHECK(one({"EXISTS", "other"}) == ":0\r\n");
  // Also where one of its commands is refused by itself.
  CHECK(one.send(request({"MULTI"}) + request({"SET", "other", "1"}) + request(with_repeated({"MGET"}, "k", 100)) +
                     request({"EXEC"}),
                 ok.size() + 2 * queued.size() + kTooLong.size()) == ok + queued + queued + kTooLong);
  CHECK(one({"EXISTS", "other"}) == ":0\r\n");

  // As many operands as one likes: the result is one of them.
  CHECK(one(with_repeated({"BITOP", "OR", "k2"}, "k", 10'000)) == ":33554432\r\n");
  CHECK(one({"GETRANGE", "k2", "0", "3"}) == bulk("xxxx"));
}

TEST_CASE("WATCH refuses what EXEC could not compare") {
  OneNode one;
  std::vector<std::string> argv{"WATCH"};
  for (size_t i = 0; i < kWatchedKeysMax; ++i) argv.push_back("k" + std::to_string(i));
  CHECK(one(argv) == "+OK\r\n");
  const std::string refused = "-" + std::string(kTooManyWatched) + "\r\n";
  CHECK(one({"WATCH", "one more"}) == refused);
  const std::string exec = request({"MULTI"}) + request({"PING"}) + request({"EXEC"});
  const std::string ran = "+OK\r\n+QUEUED\r\n*1\r\n+PONG\r\n";
  CHECK(one.send(exec, ran.size()) == ran);

  argv.push_back("one more");
  CHECK(one(argv) == refused);
  CHECK(one({"WATCH", "short", std::string(kWatchedBytesMax, 'x')}) == refused);
  CHECK(one.send(exec, ran.size()) == ran);
}
