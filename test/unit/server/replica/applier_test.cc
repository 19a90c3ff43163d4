// When committed entries reach the tablets, and that hints name the rows that are there.
#include <catch2/catch.hpp>

#include "server/commands/collection/members.h"
#include "sharding/key_encoding.h"
#include "test/support/quiet_range.h"

using namespace cairn;
using namespace cairn::server;
using cairn::test::HarnessNode;
using cairn::test::QuietRange;

namespace {
void apply_all_behind_turn(size_t node, NodeOptions& options) {
  QuietRange::small_limits(node, options);
  options.replica.applied_at_once_max = 0;
  options.replica.operations_at_once = 1;
}

std::string meta_key_of(std::string_view key) {
  std::string row_key;
  sharding::append_meta_key(row_key, {}, sharding::key_slot(key), key);
  return row_key;
}
}  // namespace

TEST_CASE("an entry that is applied after its turn is applied without delay, and reads see it") {
  QuietRange c(apply_all_behind_turn);
  HarnessNode& leader = c.leader();
  Session& client = c.client(leader);
  for (int i = 1; i <= 20; ++i) {
    REQUIRE(c.ask(client, {"RPUSH", "list", std::to_string(i), "x"}) == ":" + std::to_string(2 * i) + "\r\n");
    REQUIRE(c.ask(client, {"LLEN", "list"}) == ":" + std::to_string(2 * i) + "\r\n");
    const Replica& replica = c.replica(leader);
    REQUIRE(c.h.run_until([&] { return replica.applied() == replica.core().commit_index(); }, kMicrosecond));
  }
  const LogIndex last = c.replica(leader).applied();
  const auto has_all = [&](HarnessNode* node) { return c.replica(*node).applied() == last; };
  CHECK(c.h.run_until([&] { return std::ranges::all_of(c.nodes, has_all); }, kSecond));
}

TEST_CASE("entries that are applied after their turn, and entries applied in parts, keep their order") {
  QuietRange c(apply_all_behind_turn);
  Session& client = c.client(c.follower());
  std::string text;
  for (char round = 'a'; round < 'h'; ++round) {
    text.assign(1, round);
    const QuietRange::Commands commands{
        {"SET", "k", "early"}, QuietRange::numbered({"SADD", text}, 400), {"SET", "k", text}, {"SCARD", text}};
    REQUIRE(c.last_reply(client, commands) == ":400\r\n");
  }
  c.h.run_for(kSecond);
  for (HarnessNode* node : c.nodes) CHECK(c.replica(*node).tablet().get(meta_key_of("k")).value.ends_with(text));
}

TEST_CASE("read-ahead hints find a set's members in the memtable, in a file and in the block cache") {
  QuietRange c;
  Session& client = c.client(c.leader());
  REQUIRE(c.last_reply(client, {QuietRange::numbered({"SADD", "set"}, 5000)}) == ":5000\r\n");
  c.h.run_for(kSecond);
  storage::Tablet& tablet = c.replica(c.leader()).tablet();
  MetaRow meta;
  REQUIRE(decode_meta_row(tablet.get(meta_key_of("set")).value, meta));
  std::string row_key;
  set_member_row_key(row_key, meta_key_of("set"), meta.version, "4999");
  CHECK(tablet.get(row_key).state == storage::Lookup::State::kFound);
  for (int flushes = 0; flushes < 3; ++flushes) {  // in the memtable, in a file, and in a cached block
    QuietRange::send(client, {{"SISMEMBER", "set", "7"}, {"SISMEMBER", "set", "no"}, {"SISMEMBER", "set", "4999"}});
    CHECK(c.replies(client, 3) == QuietRange::Words{":1\r\n", ":0\r\n", ":1\r\n"});
    tablet.flush();
    c.h.run_for(kSecond);
  }
}
