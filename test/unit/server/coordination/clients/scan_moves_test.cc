// SCAN returns every key although slots move to other nodes, or its keyspace is converted.
#include <catch2/catch.hpp>
#include <set>

#include "server/call/outcome.h"
#include "server/cluster/state/key_move.h"
#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

struct Scanning : test::QuietRange {
  Scanning() : QuietRange([](size_t /*node*/, NodeOptions& options) { options.balance = false; }) {}

  void fill(Session& session, const std::string& prefix) {
    Words command{"MSET"};
    for (int i = 0; i < 300; ++i) command.insert(command.end(), {*keys.insert(prefix + std::to_string(i)), "1"});
    REQUIRE(last_reply(session, {command}) == "+OK\r\n");
  }
  // Adds the keys of one page to `seen`, and returns the next cursor.
  std::string page(Session& session, Words command, const std::string& cursor) {
    command.insert(command.end(), {cursor, "COUNT", "40"});
    const std::string bytes = last_reply(session, {command});
    std::string_view reply = bytes;
    INFO(bytes.substr(0, 200));
    REQUIRE(take_head(reply).children == 2);
    const std::string next(take_head(reply).text);
    for (uint64_t left = take_head(reply).children; left > 0; --left) seen.emplace(take_head(reply).text);
    return next;
  }
  void scan_to_end(Session& session, const Words& command = {"SCAN"}, std::string cursor = "0") {
    for (int pages = 0; (cursor = page(session, command, cursor)) != "0"; ++pages) REQUIRE(pages < 100);
  }
  size_t unseen() const {
    return static_cast<size_t>(std::ranges::count_if(keys, [&](const auto& key) { return !seen.contains(key); }));
  }

  std::multiset<std::string> keys, seen;
};

TEST_CASE_METHOD(Scanning, "a SCAN that runs across a conversion returns every key") {
  const auto [from, to, prefix] = GENERATE(table<Sharding, Sharding, std::string>({
      {Sharding::kRange, Sharding::kHash, "key"},
      {Sharding::kRange, Sharding::kCompound, "key"},
      {Sharding::kHash, Sharding::kRange, "key"},
      {Sharding::kHash, Sharding::kCompound, "{a}"},
      {Sharding::kHash, Sharding::kCompound, "{b}"},
      {Sharding::kCompound, Sharding::kHash, "{a}"},
  }));
  const bool in_script = GENERATE(false, true);
  CAPTURE(from, to, prefix, in_script);
  create_keyspace({.strategy = {}, .sharding = from});
  Session& session = client(leader());
  REQUIRE(last_reply(session, {{"SELECT", "16"}}) == "+OK\r\n");
  fill(session, prefix);
  std::string cursor = "0";
  for (int pages = 0; pages < 6; ++pages) cursor = page(session, {"SCAN"}, cursor);
  REQUIRE(cursor != "0");

  KeyMoveOrder conversion{.converts = true};
  conversion.keyspace = KeyspaceRecord{.strategy = {}, .name = "other", .sharding = to, .ranges = 1}.encode();
  order({.kind = Request::Kind::kBeginKeyMove, .serial = 1, .text = conversion.encode()});
  wait([&] { return !first_running().directory().key_moves().ended.empty(); }, "the conversion");
  const Words script{"EVAL", "return redis.call('SCAN', unpack(ARGV))", "0"};
  const auto before = seen;
  for (test::HarnessNode* node : nodes) {
    Session& resumed = client(*node);
    REQUIRE(last_reply(resumed, {{"SELECT", "16"}}) == "+OK\r\n");
    seen = before;
    scan_to_end(resumed, in_script ? script : Words{"SCAN"}, cursor);
    CHECK(unseen() == 0);
  }
}

}  // namespace
}  // namespace cairn::server
