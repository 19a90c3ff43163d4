// Reads of many keys see all or nothing of a transaction that runs meanwhile.
#include <catch2/catch.hpp>

#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

// Exactly one of the keys `job:a` and `job:b` exists at every moment. They lie in different ranges, unless there is
// one.
struct RenamedKey : test::QuietRange {
  explicit RenamedKey(uint32_t ranges = 6, bool whole = false, int other_keys = 3000)
      : QuietRange([=](size_t /*node*/, NodeOptions& options) {
          options.balance = false;
          options.ranges = ranges;
          options.whole = whole;
        }) {
    REQUIRE((ranges == 1 || range_of("job:a") != range_of("job:b")));
    Words fill{"MSET", "job:a", "1"};
    for (int i = 0; i < other_keys; ++i) fill.insert(fill.end(), {"other" + std::to_string(i), "1"});
    REQUIRE(last_reply(renamer, {fill}) == "+OK\r\n");
    h.frame_delay = kMillisecond;
  }
  // Returns the reply to a command during which the key has been renamed as often as possible.
  std::string while_renaming(Session& reader, const Words& command) {
    send(reader, {command});
    std::string reply;
    for (size_t length = 0; reply_length(reply, length) != ReplyState::kComplete; reply += take(reader)) {
      REQUIRE(last_reply(renamer, {{"RENAME", name, other_name}}) == "+OK\r\n");
      std::swap(name, other_name);
    }
    return reply;
  }

  Session& renamer = client(*nodes[1]);
  std::string name = "job:a", other_name = "job:b";
};

TEST_CASE("EXISTS and TOUCH of more than 10,000 keys count a renamed key once") {
  RenamedKey c;
  auto command = RenamedKey::numbered({GENERATE("EXISTS", "TOUCH"), "job:a", "job:b"}, 10'001);
  for (test::HarnessNode* node : c.nodes) CHECK(c.while_renaming(c.client(*node), command) == ":1\r\n");
}

TEST_CASE("MGET of more than 10,000 keys is one transaction") {
  RenamedKey c;
  const auto& counted = c.nodes[0]->node->data_plane().counters().transactions;
  const uint64_t before = counted.read.get();
  const std::string reply =
      c.while_renaming(c.client(*c.nodes[0]), RenamedKey::numbered({"MGET", "job:a", "job:b"}, 20'000));
  CHECK((reply.starts_with("*20002\r\n$1\r\n1\r\n$-1\r\n") || reply.starts_with("*20002\r\n$-1\r\n$1\r\n1\r\n")));
  CHECK(counted.read.get() == before + 1);
}

TEST_CASE("KEYS lists a renamed key once") {
  const auto [ranges, whole] = GENERATE(table<uint32_t, bool>({{6, false}, {1, false}, {1, true}}));
  RenamedKey c(ranges, whole);
  for (size_t round = 0; round < 12; ++round) {
    c.h.frame_delay = (1 + round / 3) * kMillisecond / 2;
    CHECK_THAT(c.while_renaming(c.client(*c.nodes[round % 3]), {"KEYS", "job:*"}),
               Catch::StartsWith("*1\r\n$5\r\njob:"));
  }
}

TEST_CASE("RANDOMKEY finds the only key while it is being renamed") {
  RenamedKey c(6, false, 0);
  for (size_t round = 0; round < 36; ++round) {
    c.h.frame_delay = (1 + round / 3) * kMillisecond / 2;
    CHECK_THAT(c.while_renaming(c.client(*c.nodes[round % 3]), {"RANDOMKEY"}), Catch::StartsWith("$5\r\njob:"));
  }
  REQUIRE(c.ask(c.renamer, {"DEL", c.name}) == ":1\r\n");
  CHECK(c.ask(c.renamer, {"RANDOMKEY"}) == "$-1\r\n");
}

TEST_CASE("KEYS of a cluster client lists each key on one node") {
  RenamedKey c(GENERATE(1U, 6U));
  int64_t listed = 0;
  for (test::HarnessNode* node : c.nodes)
    listed += std::stoll(c.last_reply(c.client(*node, "10.0.0.9:50000", true), {{"KEYS", "*"}}).substr(1));
  CHECK(listed == 3001);
}

TEST_CASE("KEYS with a prefix needs only the ranges of that prefix in an ordered keyspace") {
  RenamedKey c;
  c.create_keyspace({.strategy = {}, .number = 20, .sharding = Sharding::kRange});
  Session& session = c.client(*c.nodes[0]);
  REQUIRE(c.last_reply(session, {{"SELECT", "20"}, {"MSET", "a", "1", "m", "1", "m1", "1", "n", "1", "z", "1"}}) ==
          "+OK\r\n");
  c.order({.kind = Request::Kind::kSplit, .range = c.range, .text = "c"});
  c.h.run_for(3 * kSecond);
  const auto evaluations_of = [&](const std::string& pattern, const RenamedKey::Words& keys) {
    const auto count = [&] {
      uint64_t sum = 0;
      for (test::HarnessNode* node : c.nodes) sum += node->node->data_plane().counters().replica.evaluations.get();
      return sum;
    };
    const uint64_t before = count();
    CHECK(c.last_reply(session, {{"KEYS", pattern}}) == test::request(keys));
    return count() - before;
  };
  const uint64_t of_all = evaluations_of("*", {"a", "m", "m1", "n", "z"});
  CHECK(evaluations_of("m*", {"m", "m1"}) < of_all);
  CHECK(evaluations_of("a", {"a"}) < of_all);
}

}  // namespace
}  // namespace cairn::server
