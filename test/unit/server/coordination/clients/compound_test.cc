// Compound keyspaces on whole nodes: CAIRN.RANGE within a tag, and the walks over all keys.
#include <fmt/format.h>

#include <catch2/catch.hpp>
#include <set>

#include "server/call/outcome.h"
#include "server/cluster/planner/keyspace_grants.h"
#include "server/cluster/wire/requests.h"
#include "server/commands/generic/scan.h"
#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {
using TaggedKeys = std::vector<std::string>;

// They have one slot and one hash.
constexpr std::string_view kTwinTag = "23212703", kOtherTwinTag = "27308578";

TaggedKeys keys_with_tag(std::string_view head, std::string_view tag, size_t count) {
  TaggedKeys keys;
  for (size_t i = 0; i < count; ++i) keys.push_back(fmt::format("{}{{{}}}:{:04}", head, tag, i));
  return keys;
}

TaggedKeys keys_in_reply(std::string_view reply) {
  INFO(reply.substr(0, 200));
  REQUIRE(reply.starts_with('*'));
  TaggedKeys keys(take_head(reply).children);
  for (std::string& key : keys) key = take_head(reply).text;
  return keys;
}

struct CompoundCluster : test::TestCluster {
  CompoundCluster() {
    const KeyspaceRecord record{
        .strategy = {}, .name = "tagged", .number = 20, .sharding = Sharding::kCompound, .ranges = 3};
    const std::string reply = submit({.kind = Request::Kind::kCreateKeyspace, .text = record.encode()});
    INFO(reply);
    REQUIRE(reply.starts_with('+'));
    h.run_for(5 * kSecond);
    for (test::HarnessNode* node : nodes) {
      sessions.push_back(&client(*node));
      REQUIRE(ask(*sessions.back(), {"SELECT", "20"}) == "+OK\r\n");
    }
  }
  // Through one node after another.
  std::string say(const std::vector<std::string>& words) { return ask(*sessions[++said % sessions.size()], words); }
  // Requires: they have one slot.
  void fill(const TaggedKeys& keys) {
    std::vector<std::string> words{"MSET"};
    for (const std::string& key : keys) words.insert(words.end(), {key, "v"});
    REQUIRE(say(words) == "+OK\r\n");
    all.insert(keys.begin(), keys.end());
  }
  // An empty bound is open.
  TaggedKeys between(std::string_view tag, const std::string& start, const std::string& end) const {
    TaggedKeys keys;
    for (const std::string& key : all) {
      if (sharding::hash_tag(key) == tag && key >= start && (end.empty() || key < end)) keys.push_back(key);
    }
    return keys;
  }
  // A whole iteration. `cursors` gets all but the last.
  TaggedKeys scan(const std::string& command, size_t count, std::vector<std::string>& cursors) {
    TaggedKeys keys;
    for (std::string cursor = "0";; cursors.push_back(cursor)) {
      const std::string bytes = say({command, cursor, "COUNT", std::to_string(count)});
      std::string_view reply = bytes;
      INFO(reply.substr(0, 200));
      REQUIRE(take_head(reply).children == 2);
      cursor = take_head(reply).text;
      const TaggedKeys page = keys_in_reply(reply);
      REQUIRE(page.size() <= count + 1);
      keys.insert(keys.end(), page.begin(), page.end());
      REQUIRE(keys.size() <= all.size());
      if (cursor == "0") break;
    }
    std::ranges::sort(keys);
    return keys;
  }
  TaggedKeys sorted() const { return {all.begin(), all.end()}; }

  std::vector<Session*> sessions;
  size_t said = 0;
  std::set<std::string> all;
};

TEST_CASE("CAIRN.RANGE shows the keys of one tag, although others have its slot and hash", "[compound]") {
  CompoundCluster c;
  c.fill(keys_with_tag("a:", kTwinTag, 30));
  c.fill(keys_with_tag("b:", kOtherTwinTag, 1200));
  c.fill(keys_with_tag("c:", kTwinTag, 1100));
  c.fill({std::string(kTwinTag), fmt::format("{{{}}}", kTwinTag), fmt::format("\xff\xff{{{}}}", kTwinTag)});
  std::vector<std::string> hash{"HSET", fmt::format("c:{{{}}}:0500h", kTwinTag)};
  for (int i = 0; i < 600; ++i) hash.insert(hash.end(), {std::to_string(i), "v"});
  REQUIRE(c.say(hash) == ":600\r\n");
  c.all.insert(hash[1]);

  for (const std::string_view tag : {kTwinTag, kOtherTwinTag}) {
    const std::vector<std::string> bounds{"", fmt::format("a:{{{}}}:0029", tag), fmt::format("b:{{{}}}:1100", tag),
                                          fmt::format("c:{{{}}}:0501", tag), fmt::format("{{{}}}", tag)};
    for (size_t pair = 1; pair < bounds.size() * bounds.size(); ++pair) {
      const std::string &start = bounds[pair / bounds.size()], &end = bounds[pair % bounds.size()];
      INFO(start << " to " << end);
      TaggedKeys wanted = c.between(tag, start, end);
      const auto first_two = [&] {
        return TaggedKeys(wanted.begin(), std::ranges::next(wanted.begin(), 2, wanted.end()));
      };
      CHECK(keys_in_reply(c.say({"CAIRN.RANGE", start, end})) == wanted);
      CHECK(keys_in_reply(c.say({"CAIRN.RANGE", start, end, "LIMIT", "2"})) == first_two());
      std::ranges::reverse(wanted);
      CHECK(keys_in_reply(c.say({"CAIRN.RANGE", start, end, "REV"})) == wanted);
      CHECK(keys_in_reply(c.say({"CAIRN.RANGE", start, end, "REV", "LIMIT", "2"})) == first_two());
    }
  }
  for (const auto& [start, end] : std::vector<std::pair<std::string, std::string>>{
           {"-", "+"}, {"a", "b"}, {"{1}a", "{2}a"}, {"{1}a", "z"}, {"a", "{1}a"}, {"{}a", "+"}, {"-", "{1"}})
    CHECK_THAT(c.say({"CAIRN.RANGE", start, end}), Catch::Contains("both bounds need the same {tag}"));
}

TEST_CASE("SCAN keeps a position only where its page ends within a tag", "[compound]") {
  CompoundCluster c;
  const auto is_kept = [](const std::string& cursor) { return is_kept_cursor(std::stoull(cursor)); };
  for (int tag = 0; tag < 40; ++tag) c.fill(keys_with_tag("", std::to_string(tag), 3));
  std::vector<std::string> cursors;
  CHECK(c.scan("SCAN", 10, cursors) == c.sorted());
  CHECK(std::ranges::none_of(cursors, is_kept));

  c.fill(keys_with_tag("", kTwinTag, 1500));
  c.fill(keys_with_tag("", kOtherTwinTag, 200));
  CHECK(c.scan("SCAN", 100, cursors) == c.sorted());
  CHECK(std::ranges::count_if(cursors, is_kept) >= 15);
  const std::string again = *std::ranges::find_if(cursors, is_kept);
  CHECK(c.say({"SCAN", again}).starts_with("*2"));
  CHECK_THAT(c.say({"SCAN", std::to_string(kKeptCursor)}), Catch::Contains("invalid cursor"));
  CHECK(c.scan("CLUSTERSCAN", 100, cursors) == c.sorted());

  TaggedKeys listed = keys_in_reply(c.say({"KEYS", "*"}));
  std::ranges::sort(listed);
  CHECK(listed == c.sorted());
  const std::string drawn = c.say({"RANDOMKEY"});
  std::string_view reply = drawn;
  CHECK(c.all.contains(std::string(take_head(reply).text)));

  // No other keyspace with slots keeps positions.
  Session& plain = c.client(*c.nodes[0]);
  CHECK(c.ask(plain, {"SCAN", again}) == "*2\r\n$1\r\n0\r\n*0\r\n");
  CHECK_THAT(c.ask(plain, {"CLUSTERSCAN", cluster_scan_cursor(std::stoull(again))}), Catch::Contains("invalid cursor"));
}

TEST_CASE("a compound keyspace needs one leader", "[compound]") {
  Directory directory;
  REQUIRE(directory.apply(keyspace_row_key(), KeyspaceRecord{.strategy = {}}.encode()));
  REQUIRE(directory.apply(node_row_key({1}), NodeRecord{{1}, std::string(16, 'n'), {}}.encode()));
  std::string range;
  sharding::encode(range, sharding::make_slot_range({1}, "default", {}, 0, sharding::kSlots - 1, {{{1}, {1}}}));
  REQUIRE(directory.apply(range_row_key({1}), range));
  const NodeOptions options;
  PlannerFacts facts;
  facts.self = {1};
  facts.directory = &directory;
  facts.settings = &options;
  KeyspaceRecord record{.strategy = {}, .name = "tagged", .sharding = Sharding::kCompound};
  const ClusterRecord cluster{.uuid = std::string(16, 'u'), .ranges = 1, .level = kBuildLevel};
  REQUIRE(directory.apply(cluster_row_key(), cluster.encode()));
  const auto create = [&] {
    return plan_keyspace_request({.kind = Request::Kind::kCreateKeyspace, .text = record.encode()}, facts);
  };
  const Result<DirectoryChange> change = create();
  REQUIRE(change);
  CHECK(change->keyspaces.contains(kCursorKeyspace));
  CHECK(is_compound(change->keyspaces.rbegin()->first));
  CHECK(change->ranges.size() == 16 + 1);

  record.replication.protocol = consensus::Protocol::kQuorum;
  const Result<DirectoryChange> convergent = create();
  REQUIRE_FALSE(convergent);
  CHECK_THAT(convergent.error().message, Catch::Contains("hash or whole"));
}

}  // namespace
}  // namespace cairn::server
