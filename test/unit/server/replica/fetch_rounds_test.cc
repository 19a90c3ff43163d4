// A command that is evaluated again after a fetch gets further, although the time has moved.
#include <catch2/catch.hpp>

#include "base/steps.h"
#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

struct ThinnedStream : test::QuietRange {
  ThinnedStream() : QuietRange([](size_t, NodeOptions& options) { options.whole = true; }) {
    const auto for_ids = [&](const std::string& loop) {
      REQUIRE(ask(session, {"EVAL", loop + " end return 1", "1", "s"}) == ":1\r\n");
    };
    for_ids("for i = 1, 12000 do redis.call('XADD', KEYS[1], '0-' .. i, 'f', 'v')");
    replica(leader()).tablet().flush();
    h.run_for(kSecond);
    for_ids("for i = 2, 11999 do redis.call('XDEL', KEYS[1], '0-' .. i)");
  }
  // Each fetch takes a millisecond.
  std::string in_moving_time(const Commands& commands) {
    send(session, commands);
    (void)replies(session, commands.size() - 1, 0);
    const Counter& fetches = leader().node->data_plane().counters().replica.row_fetches;
    uint64_t seen = 0;
    const auto answered = [&] {
      if (std::exchange(seen, fetches.get()) != fetches.get()) h.machine.clock.advance(kMillisecond);
      return !session.output().empty();
    };
    h.run_until(answered, 300 * kMillisecond);
    return take(session);
  }

  Session& session = client(leader());
};

TEST_CASE_METHOD(ThinnedStream, "a capped XADD after many deleted entries finishes in a few fetches") {
  const ReplicaMetrics& metrics = leader().node->data_plane().counters().replica;
  const uint64_t before = metrics.row_fetches.get();
  const Words add{"XADD", "s", "MAXLEN", GENERATE("1", "2"), "*", "f", "v"};
  SECTION("alone") { CHECK_THAT(in_moving_time({add}), Catch::StartsWith("$")); }
  SECTION("in a transaction") { CHECK_THAT(in_moving_time({{"MULTI"}, add, {"EXEC"}}), Catch::StartsWith("*1\r\n$")); }
  CHECK(metrics.row_fetches.get() > before);
  CHECK(metrics.row_fetches.get() < before + 5);
  CHECK(ask(session, {"XLEN", "s"}) == ":" + add[3] + "\r\n");
}

TEST_CASE_METHOD(ThinnedStream, "a command whose rows depend on the current time finishes in a few fetches") {
  // PTTL tells the time of the evaluation, and the range ends at another id in each millisecond.
  REQUIRE(ask(session, {"SET", "clock", "v", "PX", "11999"}) == "+OK\r\n");
  const std::string script = "return #redis.call('XRANGE', 's', '-', '0-' .. redis.call('PTTL', 'clock'), 'COUNT', 2)";
  const ReplicaMetrics& metrics = leader().node->data_plane().counters().replica;
  const uint64_t before = metrics.row_fetches.get();
  CHECK(in_moving_time({{"EVAL", script, "2", "s", "clock"}}) == ":1\r\n");
  CHECK(metrics.row_fetches.get() < before + 10);
}

TEST_CASE("a read after many uncommitted deletions moves off the range loop") {
  test::QuietRange range([](size_t, NodeOptions& options) {
    options.whole = true;
    options.replica.work_here_max = 1000;
  });
  Session& session = range.client(range.leader());
  test::QuietRange::Commands adds, removals;
  for (int i = 0; i < 1000; ++i) {
    adds.push_back({"XADD", "s", "1-" + std::to_string(i), "f", "v"});
    if (i != 0 && i != 999) removals.push_back({"XDEL", "s", "1-" + std::to_string(i)});
  }
  removals.push_back({"XRANGE", "s", "-", "+", "COUNT", "2"});
  REQUIRE(range.last_reply(session, adds) == "$5\r\n1-999\r\n");
  const uint64_t before = steps_of_thread();
  test::QuietRange::send(session, removals);
  CHECK(steps_of_thread() - before < 1000 + 2 * removals.size());
  CHECK_THAT(range.replies(session, removals.size()).back(), Catch::StartsWith("*2\r\n") && Catch::Contains("1-999"));
}

TEST_CASE("a transaction that creates a large hash and then gives it a long value finishes") {
  test::QuietRange range([](size_t, NodeOptions& options) {
    options.whole = true;
    options.replica.whole_bytes_max = 100;
    options.replica.packed_bytes_max = 64;
  });
  Session& session = range.client(range.leader());
  const std::string exploding(70, 'x'), chunked(700, 'y');
  const std::string source = GENERATE("h", "other");
  range.send(session,
             {{"MULTI"}, {"HSET", source, "a", exploding}, {"RENAME", source, "h"}, {"HSET", "h", "b", chunked}});
  (void)range.replies(session, 4, 0);
  CHECK(range.ask(session, {"EXEC"}) == "*3\r\n:1\r\n+OK\r\n:1\r\n");
  CHECK(range.ask(session, {"HSTRLEN", "h", "b"}) == ":700\r\n");
}

}  // namespace
}  // namespace cairn::server
