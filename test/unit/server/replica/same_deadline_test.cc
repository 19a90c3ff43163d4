// More keys expire at one moment than the index of due rows has room for.
#include <catch2/catch.hpp>

#include "test/support/quiet_range.h"

namespace cairn::server {

TEST_CASE("keys of one deadline are all deleted, and so are later ones") {
  test::QuietRange c([](size_t, NodeOptions& options) {
    options.whole = true;
    options.store.due_rows_bytes = 200 << 10;
  });
  Session& session = c.client(c.leader());
  const Duration distance = GENERATE(2, 30) * kSecond;  // a far deadline stands in a wide slot at first
  const std::string deadline = std::to_string(c.h.machine.clock.wall_ms() + distance / kMillisecond);
  const std::string script = "for i = 1, 6000 do redis.call('SET', 'visitor:' .. i, 'v', 'PXAT', ARGV[1]) end return 1";
  REQUIRE(c.ask(session, {"EVAL", script, "0", deadline}) == ":1\r\n");
  c.h.run_for(distance);
  REQUIRE(c.ask(session, {"SET", "later", "v", "PX", "100"}) == "+OK\r\n");
  const Counter& expired = c.leader().node->data_plane().counters().replica.lookups.expired;
  c.h.run_until([&] { return expired.get() == 6001; }, 10 * kSecond);
  CHECK(expired.get() == 6001);
  CHECK(c.ask(session, {"DBSIZE"}) == ":0\r\n");
}

}  // namespace cairn::server
