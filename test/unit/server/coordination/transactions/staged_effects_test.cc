// A transaction across ranges may create a collection that is larger than a log entry.
#include <catch2/catch.hpp>

#include "test/support/quiet_range.h"
#include "test/support/row_audit.h"

namespace cairn::server {
namespace {

// The set `a` has far more rows than an entry may, and `b` lies in another range.
struct SetAboveEntry : test::TestCluster {
  SetAboveEntry()
      : TestCluster([](size_t /*node*/, NodeOptions& options) {
          options.balance = false;
          options.ranges = 4;
          options.replica.entry_rows_max = 100;
        }) {
    Session& session = client(*nodes[0]);
    REQUIRE(ask(session, test::QuietRange::numbered({"SADD", "a", "text"}, 3000)) == ":3001\r\n");
    REQUIRE(ask(session, test::QuietRange::numbered({"SADD", "b", "old"}, 1000)) == ":1001\r\n");
  }

  // Returns the number of rows in the range of `b`, after it has checked that each belongs to a key.
  size_t audited_rows() {
    h.run_for(5 * kSecond);
    test::RowAudit audit;
    size_t count = 0;
    storage::Tablet& tablet = leader_of("b").node->replicas().at(range_of("b"))->tablet();
    tablet.pin(std::array{std::string()})->scan({}, [&](std::string_view key, std::string_view value) {
      audit.see(key, value);
      return ++count > 0;
    });
    CHECK(audit.problem().empty());
    return count;
  }
};

TEST_CASE_METHOD(SetAboveEntry, "RENAME and COPY bring a collection of any number of rows into another range") {
  Session& session = client(*nodes.at(GENERATE(0U, 1U, 2U)));
  const bool copies = GENERATE(false, true);
  CHECK(ask(session, copies ? Words{"COPY", "a", "b", "REPLACE"} : Words{"RENAME", "a", "b"}) ==
        (copies ? ":1\r\n" : "+OK\r\n"));
  audited_rows();
  restart(leader_of("b"));
  wait_until_ready();
  Session& reader = client(*nodes[0]);
  CHECK(ask(reader, {"EXISTS", "a"}) == (copies ? ":1\r\n" : ":0\r\n"));
  CHECK(ask(reader, {"SMISMEMBER", "b", "text", "2999", "old"}) == "*3\r\n:1\r\n:1\r\n:0\r\n");
  CHECK(std::ranges::count(ask(reader, {"SMEMBERS", "b"}), '$') == 3001);
}

TEST_CASE_METHOD(SetAboveEntry,
                 "a RENAME that loses a node while its rows are staged is whole or absent, without orphans") {
  test::HarnessNode& target = leader_of("b");
  test::HarnessNode& origin = *nodes[&target == nodes[0] ? 1 : 0];
  const size_t rows_before = audited_rows();
  const Replica& replica = *target.node->replicas().at(range_of("b"));
  const LogIndex before = replica.applied();
  Session& renamer = client(origin);
  send(renamer, {{"RENAME", "a", "b"}});
  wait([&] { return replica.applied().value >= before.value + 5; }, "some pieces");
  const bool loses_origin = GENERATE(false, true);
  restart(loses_origin ? origin : target);
  wait_until_ready();
  if (!loses_origin) CHECK(receive(renamer) == "+OK\r\n");
  const size_t rows_after = audited_rows();
  if (loses_origin) CHECK(rows_after == rows_before);
  Session& reader = client(*nodes[0]);
  CHECK(ask(reader, {"EXISTS", "a"}) == (loses_origin ? ":1\r\n" : ":0\r\n"));
  CHECK(std::ranges::count(ask(reader, {"SMEMBERS", "b"}), '$') == (loses_origin ? 1001 : 3001));
}

TEST_CASE_METHOD(SetAboveEntry, "a RENAME that is staged in pieces invalidates its target once") {
  Session& cache = client(*nodes[1]);
  ask(cache, {"HELLO", "3"});
  REQUIRE(ask(cache, {"CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "b"}) == "+OK\r\n");
  h.run_for(kSecond);
  take(cache);
  CHECK(ask(client(*nodes[0]), {"RENAME", "a", "b"}) == "+OK\r\n");
  h.run_for(kSecond);
  CHECK(take(cache) == ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nb\r\n");
}

TEST_CASE_METHOD(SetAboveEntry, "later commands of a transaction see the elements of a large key that it has renamed") {
  Session& session = client(*nodes[0]);
  const auto exec = [&](Commands commands) {
    commands.insert(commands.begin(), {"MULTI"});
    commands.push_back({"EXEC"});
    return last_reply(session, commands);
  };
  CHECK(exec({{"RENAME", "a", "b"}, {"EXPIRE", "b", "1000"}, {"SCARD", "b"}}) == "*3\r\n+OK\r\n:1\r\n:3001\r\n");
  CHECK(exec({{"RENAME", "b", "a"}, {"SADD", "a", "text", "new"}}) == "*2\r\n+OK\r\n:1\r\n");
  CHECK(exec({{"SREM", "a", "new"}, {"RENAME", "a", "b"}}) == "*2\r\n:1\r\n+OK\r\n");
  CHECK(exec({{"RENAME", "b", "a"}, {"RENAME", "a", "b"}}) == "*2\r\n+OK\r\n+OK\r\n");
  CHECK(exec({{"COPY", "b", "a"}, {"DEL", "a"}}) == "*2\r\n:1\r\n:1\r\n");
  CHECK(std::ranges::count(ask(session, {"SMEMBERS", "b"}), '$') == 3001);
  audited_rows();
}

TEST_CASE_METHOD(SetAboveEntry, "a copy that fits into an entry is not streamed if another range needs the pieces") {
  Session& session = client(*nodes[0]);
  REQUIRE(range_of("c") != range_of("d"));
  REQUIRE(range_of("d") != range_of("b"));
  Words sorted{"ZADD", "c"};
  for (int i = 0; i < 40; ++i)
    sorted.insert(sorted.end(), {std::to_string(i), std::string(100, 'm') + std::to_string(i)});
  REQUIRE(ask(session, sorted) == ":40\r\n");
  // These pages are fetched besides the rows of the copy, so the key seems larger than it is.
  const std::string script =
      "for i = 1, 5 do redis.call('ZRANGE', 'c', 0, -i) end "
      "redis.call('RENAME', 'c', 'd') return redis.call('RENAME', 'a', 'b')";
  CHECK(ask(session, {"EVAL", script, "4", "a", "b", "c", "d"}) == "+OK\r\n");
  CHECK(ask(session, {"ZCARD", "d"}) == ":40\r\n");
  CHECK(std::ranges::count(ask(session, {"SMEMBERS", "b"}), '$') == 3001);
}

TEST_CASE("RENAME brings a key into another range that does not fit into the coordinator's memory") {
  test::TestCluster c({.nodes = 1}, [](size_t /*node*/, NodeOptions& options) {
    options.replication_factor = 1;
    options.ranges = 4;
    options.memory_budget_bytes = uint64_t{128} << 20;
  });
  Session& session = c.client(*c.nodes[0]);
  const size_t value_bytes = GENERATE(size_t{4000}, size_t{400'000});  // The long values are stored in chunks.
  const size_t fields = (size_t{60} << 20) / value_bytes;
  const auto value = [&](size_t field) { return std::string(value_bytes, static_cast<char>('a' + field % 26)); };
  for (size_t field = 0; field < fields;) {
    test::TestCluster::Words command{"HSET", "a"};
    for (const size_t end = std::min(fields, field + 400'000 / value_bytes); field < end; ++field)
      command.insert(command.end(), {std::to_string(field), value(field)});
    REQUIRE_THAT(c.ask(session, command), Catch::StartsWith(":"));
  }
  CHECK(c.ask(session, {"RENAME", "a", "b"}) == "+OK\r\n");
  CHECK(c.ask(session, {"EVAL", "return redis.call('RENAME', 'b', 'a')", "0"}) == "+OK\r\n");
  CHECK(c.ask(session, {"HLEN", "a"}) == ":" + std::to_string(fields) + "\r\n");
  for (size_t field = 0; field < fields; field += fields / 50)
    CHECK(c.last_reply(session, {{"HGET", "a", std::to_string(field)}}).contains(value(field)));
}

}  // namespace
}  // namespace cairn::server
