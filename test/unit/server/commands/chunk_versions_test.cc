// The long fields of a hash keep their bytes when the hash comes to a range with another version counter.
#include <catch2/catch.hpp>

#include "test/support/quiet_range.h"
#include "test/support/replies.h"
#include "test/support/session_harness.h"

namespace cairn::server {
namespace {

TEST_CASE("a hash with a long field takes further ones after it has come from another range") {
  test::QuietRange c([](size_t node, NodeOptions& options) {
    test::QuietRange::small_limits(node, options);
    options.whole = false;
    options.ranges = 4;
  });
  Session& session = c.client(*c.nodes[0]);
  const std::string body(2500, 'b');
  const std::string picture(2600, 'p');
  // The keys `a` and `b` lie in different ranges. Both begin to count versions at the same number.
  REQUIRE(c.last_reply(session, {{"HSET", "a", "body", body}}) == ":1\r\n");
  const test::QuietRange::Words move{GENERATE("RENAME", "COPY"), "a", "b"};
  const test::QuietRange::Words add{"HSET", "b", "picture", picture};
  const bool together = GENERATE(false, true);
  together ? c.last_reply(session, {{"MULTI"}, move, add, {"EXEC"}}) : c.last_reply(session, {move, add});
  CHECK(c.last_reply(session, {{"HMGET", "b", "body", "picture"}}) ==
        "*2\r\n" + test::bulk(body) + test::bulk(picture));
  CHECK(c.last_reply(session, {{"HDEL", "b", "picture"}, {"HVALS", "b"}}) == "*1\r\n" + test::bulk(body));
}

TEST_CASE("a hash keeps its long fields when their versions are above the counter of its range") {
  test::SessionHarness h;
  test::MemoryRows& rows = h.sink.rows;
  rows.cold = GENERATE(false, true);
  rows.whole_max = rows.packed_bytes_max = 100;
  const std::string first(200, '1');
  const std::string second(200, '2');
  const std::string added(300, 'a');
  REQUIRE(h({"HSET", "h", "first", first, "second", second}) == ":2\r\n");
  rows.set_version_counter(1);  // as after a RENAME by an earlier release: only the version of the hash is given out
  REQUIRE(h({"HSET", "h", "third", added, "fourth", added}) == ":2\r\n");
  REQUIRE(h({"HDEL", "h", "third", "fourth"}) == ":2\r\n");
  CHECK(h({"HMGET", "h", "first", "second"}) == "*2\r\n" + test::bulk(first) + test::bulk(second));
}

TEST_CASE("a range with unmarked versions does not adopt the marked versions of another range") {
  test::SessionHarness h;
  test::MemoryRows& rows = h.sink.rows;
  rows.whole_max = rows.packed_bytes_max = 100;
  const std::string value(200, 'v');
  REQUIRE(h({"HSET", "h", "low", value}) == ":1\r\n");
  rows.set_version_counter(kMarkedVersions);
  REQUIRE(h({"HSET", "h", "high", value}) == ":1\r\n");
  rows.set_version_counter(1);
  REQUIRE(h({"HSET", "h", "new", value}) == ":1\r\n");
  CHECK(rows.next_version({}) == 4);
}

}  // namespace
}  // namespace cairn::server
