// What a feed promises under load, and which gaps tell its readers that events may be missing.
#include <fmt/format.h>

#include <catch2/catch.hpp>

#include "server/commands/events.h"
#include "server/replica/commit/feed_queue.h"
#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

// `default` has one range and a feed, whose queue is dropped at 64 KiB. So writes wait from 4 KiB on.
struct RangeWithFeed : test::QuietRange {
  static constexpr uint64_t kQueueBytesMax = 64U << 10U;
  static constexpr const char* kStream = "feed:main";

  explicit RangeWithFeed(bool is_whole = true)
      : QuietRange([is_whole](size_t node, NodeOptions& options) {
          small_limits(node, options);
          options.whole = is_whole;
          options.ranges = 1;
          options.replica.feed_queue_bytes_max = kQueueBytesMax;
          options.replica.feed_page_bytes = 2000;
        }) {
    const RangeId source = range;
    KeyspaceRecord record;
    record.rules = {{"feed:"}};
    create_keyspace(record);
    range = source;
    set_feed(kStream);
    REQUIRE(news() == Words{"gap start"});
  }

  void set_feed(std::string_view stream, uint64_t keep_ms = 86'400'000) {
    const Feed feed{.keep_ms = keep_ms, .classes = parse_event_classes("A").value_or(0), .stream = stream};
    order({.kind = Request::Kind::kSetFeed, .text = feed.encode()});
  }
  void change_default(const std::function<void(KeyspaceRecord&)>& change) {
    KeyspaceRecord record = nodes[0]->node->directory().keyspace();
    change(record);
    nodes[0]->node->admin().store_default_keyspace_settings(record, [](const std::string& /*error*/) {});
    h.run_for(kSecond);
  }
  std::string run(const Words& words) { return last_reply(client(leader()), {words}); }

  // Each entry of the reply is its event and its key or reason. `last_id` gets the id of the last one.
  static Words entries_in(std::string_view reply, std::string& last_id) {
    Words texts, entries;
    for (ReplyHead head; read_reply_head(reply, head) == ReplyState::kComplete; reply.remove_prefix(head.bytes)) {
      if (head.type == '$') texts.emplace_back(head.text);
    }
    for (size_t at = 1; at + 3 < texts.size(); ++at) {
      if (texts[at] != "event") continue;
      last_id = texts[at - 1];
      entries.push_back(texts[at + 1] + " " + texts[at + 3]);
    }
    return entries;
  }
  // Lets the feed work, and returns the entries that have come since the last call.
  Words news(Duration time = 2 * kSecond) {
    h.run_for(time);
    return entries_in(run({"XRANGE", kStream, "(" + place, "+"}), place);
  }
  FeedQueue::Facts facts() { return replica(leader()).backlog().feed->lag_and_error_status(); }

  static std::string long_key(int number) { return fmt::format("{:0200}", number); }
  static Commands sets(int count, const Words& options = {}) {
    Commands commands;
    for (int i = 0; i < count; ++i) {
      Words& words = commands.emplace_back(Words{"SET", long_key(i), "v"});
      words.insert(words.end(), options.begin(), options.end());
    }
    return commands;
  }
  // Runs until the queue has been empty for a while, and returns its largest size.
  uint64_t largest_queue(Duration quiet_time) {
    Replica& leading = replica(leader());
    uint64_t largest = 0;
    Instant busy_at = h.machine.clock.now();
    REQUIRE(h.run_until([&] {
      const uint64_t bytes = leading.backlog().feed->lag_and_error_status().bytes;
      largest = std::max(largest, bytes);
      if (bytes != 0) busy_at = h.machine.clock.now();
      return h.machine.clock.now() > busy_at + quiet_time;
    }));
    return largest;
  }

  std::string place = "0-0";
};

struct HashedRangeWithFeed : RangeWithFeed {
  HashedRangeWithFeed() : RangeWithFeed(false) {}
};

TEST_CASE_METHOD(RangeWithFeed, "feed: writes and deletions wait for a healthy publisher", "[feed]") {
  constexpr int kKeys = 600;
  h.frame_delay = kMillisecond;
  Session& session = client(follower());
  for (const std::string event : {"set", "del"}) {
    Commands commands;
    Words expected;
    for (int i = 0; i < kKeys; ++i) {
      commands.push_back(event == "set" ? Words{"SET", long_key(i), "v"} : Words{"DEL", long_key(i)});
      expected.push_back(event + " " + long_key(i));
    }
    send(session, commands);
    CHECK(largest_queue(100 * kMillisecond) < kQueueBytesMax / 4);
    CHECK(replies(session, kKeys) == Words(kKeys, event == "set" ? "+OK\r\n" : ":1\r\n"));
    CHECK(news(0) == expected);
  }
}

TEST_CASE_METHOD(RangeWithFeed, "feed: one write may be larger than the limit of a healthy queue", "[feed]") {
  Words words{"MSET"};
  for (int i = 0; i < 400; ++i) words.insert(words.end(), {long_key(i), "v"});
  CHECK(last_reply(client(leader()), {words, words, {"SET", "last", "v"}}) == "+OK\r\n");
  CHECK(news().size() == 801);
}

TEST_CASE_METHOD(RangeWithFeed, "feed: expiry and eviction keep the pace of the publisher", "[feed]") {
  constexpr int kKeys = 1000;
  const bool expires = GENERATE(true, false);
  const Words options{"PXAT", std::to_string(h.machine.clock.wall_ms() + 4000)};
  CHECK(last_reply(client(leader()), sets(kKeys, expires ? options : Words())) == "+OK\r\n");
  CHECK(news(kSecond).size() == (expires ? 2 : 1) * kKeys);
  h.frame_delay = 10 * kMillisecond;
  if (!expires) send(client(leader()), {{"CONFIG", "SET", "maxmemory", "1000", "maxmemory-policy", "allkeys-random"}});
  CHECK(largest_queue(3500 * kMillisecond) < kQueueBytesMax);
  const Words entries = news(0);
  const auto is_right = [&](const std::string& entry) { return entry.starts_with(expires ? "expired " : "evicted "); };
  CHECK(std::ranges::all_of(entries, is_right));
  CHECK(run({"DBSIZE"}) == fmt::format(":{}\r\n", kKeys - entries.size() + 1));  // The stream counts too.
  CHECK(entries.size() > kKeys - 10);
}

TEST_CASE_METHOD(RangeWithFeed,
                 "feed: a stream of the wrong type delays no write, and neither does its backlog afterwards",
                 "[feed]") {
  h.frame_delay = kMillisecond;
  run({"SET", kStream, "text"});
  const Instant began = h.machine.clock.now();
  for (int round = 0; round < 11; ++round) CHECK(last_reply(client(leader()), sets(50)) == "+OK\r\n");
  CHECK(h.machine.clock.now() < began + 200 * kMillisecond);
  const uint64_t backlog = facts().bytes;
  REQUIRE(backlog > kQueueBytesMax / 2);
  run({"DEL", kStream});
  REQUIRE(h.run_until([&] { return facts().bytes < backlog; }));
  CHECK(run({"SET", "meanwhile", "v"}) == "+OK\r\n");
  CHECK(facts().bytes > kQueueBytesMax / 8);
  const Words entries = news();
  CHECK((entries.at(0) == "gap deleted" && entries.at(1) == "gap overflow" && entries.back() == "set meanwhile"));
}

TEST_CASE("feed: a publisher that is silent holds writes only for a while", "[feed]") {
  FeedPace pace;
  pace.set_limit(1000);
  pace.begin_waiting(kSecond);
  pace.added(5000, 0, false);
  CHECK((pace.should_throttle_writes(5000) && pace.is_healthy(2 * kSecond)));
  CHECK_FALSE(pace.is_healthy(kSecond + FeedPace::kPatience));
  pace.added(50'000, 5000, false);
  pace.published(400, 10 * kSecond);
  CHECK((!pace.should_throttle_writes(54'600) && pace.is_healthy(11 * kSecond)));
  pace.added(300, 54'600, false);
  CHECK((pace.should_throttle_writes(54'900) && !pace.should_throttle_upkeep(54'900)));
}

TEST_CASE_METHOD(RangeWithFeed, "feed: flushes and swaps write a gap", "[feed]") {
  Session& session = client(leader());
  const std::vector<std::pair<Commands, std::string>> cases{
      {{{"FLUSHDB"}}, "gap flush"}, {{{"SWAPDB", "1", "2"}}, "gap swap"}, {{{"FLUSHDB"}}, "gap flush"}};
  for (const auto& [commands, gap] : cases) {
    CAPTURE(commands);
    CHECK(last_reply(session, commands)[0] != '-');
    CHECK(run({"EXISTS", "after"}) == (gap == "gap swap" ? ":1\r\n" : ":0\r\n"));
    run({"SET", "after", "v"});
    CHECK(news(200 * kMillisecond) == Words{gap, "set after"});
  }
  // The rule of the stream keeps transactions from flushing database 0.
  last_reply(session, {{"SELECT", "1"}, {"SET", "other", "v"}});
  CHECK(news(200 * kMillisecond) == Words{"set other"});
  CHECK(last_reply(session, {{"MULTI"}, {"FLUSHDB"}, {"EXEC"}}) == "*1\r\n+OK\r\n");
  CHECK(news(200 * kMillisecond) == Words{"gap flush"});
}

TEST_CASE_METHOD(HashedRangeWithFeed, "feed: a queue keeps its events and its size through a flush and two splits",
                 "[feed]") {
  run({"SET", kStream, "text"});
  CHECK(run({"FLUSHDB"}) == "+OK\r\n");
  last_reply(client(leader()), sets(100));
  h.run_for(kSecond);
  const uint64_t bytes = facts().bytes;
  for (const uint64_t slot : {8000, 4000}) {
    order({.kind = Request::Kind::kSplit, .range = range, .slot = slot});
    h.run_for(2 * kSecond);
    REQUIRE(replica(leader()).shape().last_slot == slot - 1);
    CHECK(facts().bytes == bytes);
  }
  run({"DEL", kStream});
  const Words entries = news();
  CHECK((entries.size() == 102 && entries.at(1) == "gap flush" && facts().bytes == 0));
}

TEST_CASE_METHOD(RangeWithFeed, "feed: only readers that have missed trimmed entries meet a gap", "[feed]") {
  set_feed(kStream, 2000);
  for (const char* group : {"away", "present"}) run({"XGROUP", "CREATE", kStream, group, "$"});
  const auto read = [&](const std::string& group) {
    std::string id;
    return entries_in(run({"XREADGROUP", "GROUP", group, "one", "STREAMS", kStream, ">"}), id);
  };
  for (int round = 0; round < 2; ++round) {
    run({"MSET", "a", "v", "b", "v", "c", "v"});
    h.run_for(100 * kMillisecond);
    CHECK(read("present") == Words{"set a", "set b", "set c"});
    h.run_for(5 * kSecond);
    CHECK(read("present").empty());
    CHECK(read("away") == Words{"gap trimmed", "set c"});
    CHECK(run({"XLEN", kStream}) == ":2\r\n");
  }
}

TEST_CASE_METHOD(RangeWithFeed, "feed: turning a feed off or moving it adds exactly one gap entry to the old stream",
                 "[feed]") {
  set_feed(GENERATE("", "feed:other"));
  CHECK(news() == Words{"gap off"});
  run({"SET", "late", "v"});
  run({"XADD", kStream, "*", "event", "of", "the", "application"});
  replica(leader()).step(consensus::Transfer{follower().node->identity().node});
  CHECK(news() == Words{"of application"});
}

TEST_CASE_METHOD(RangeWithFeed, "feed: replacing the stream with an older copy adds a gap entry", "[feed]") {
  run({"MSET", "a", "v", "b", "v"});
  (void)news();
  Session& session = client(leader());
  CHECK(last_reply(session, {{"SELECT", "16"}, {"RENAME", kStream, "{feed:main}old"}}) == "+OK\r\n");
  CHECK(news() == Words{"gap deleted"});
  CHECK(last_reply(session, {{"RENAME", "{feed:main}old", kStream}}) == "+OK\r\n");
  CHECK(news() == Words{"gap deleted"});
}

TEST_CASE_METHOD(RangeWithFeed, "feed: a failover under a weak durability writes a gap, and a transfer none",
                 "[feed]") {
  const Durability mode = GENERATE(Durability::kOwnDisk, Durability::kQuorum);
  change_default([mode](KeyspaceRecord& record) { record.replication.gate = AckGate{mode}; });
  test::HarnessNode& first = follower();
  replica(leader()).step(consensus::Transfer{first.node->identity().node});
  CHECK(news(kSecond).empty());
  test::HarnessNode& lost = leader();
  cut_off(lost);
  send(client(lost), {{"SET", "lost", "v"}});
  const auto has_taken_over = [&](test::HarnessNode* node) { return node != &lost && replica(*node).is_elected(); };
  REQUIRE(h.run_until([&] { return std::ranges::any_of(nodes, has_taken_over); }));
  // The new leader is asked to hand over before it has run any command.
  test::HarnessNode* next = *std::ranges::find_if(nodes, has_taken_over);
  const auto is_third = [&](test::HarnessNode* node) { return node != &lost && node != next; };
  replica(*next).step(consensus::Transfer{(*std::ranges::find_if(nodes, is_third))->node->identity().node});
  h.run_for(3 * kSecond);
  h.cut.clear();
  Words gaps = news();
  std::erase(gaps, "set lost");  // With a quorum the write runs again.
  CHECK(gaps == (is_weak(mode) ? Words{"gap failover"} : Words()));
}

TEST_CASE_METHOD(RangeWithFeed,
                 "feed: a key that expires at once, and a write without a notification, still get entries", "[feed]") {
  for (const Words& words : Commands{{"SET", "timer", "v", "PXAT", "1"},
                                     long_script("redis.call('SET', KEYS[1], 'v', 'PXAT', 1)", "timer")}) {
    run(words);
    CHECK(news(100 * kMillisecond) == Words{"set timer", "expire timer", "expired timer"});
  }
  for (int round = 0; round < 2; ++round) run({"BITFIELD", "stock", "OVERFLOW", "FAIL", "INCRBY", "u8", "0", "-1"});
  CHECK(news(100 * kMillisecond) == Words{"setbit stock"});
}

TEST_CASE_METHOD(RangeWithFeed, "feed: publishing and expiry do not count as load of the range", "[feed]") {
  const uint64_t before = replica(leader()).load().counts().commands;
  run({"SET", "key", "v", "PX", "50"});
  h.run_for(kSecond);
  CHECK(replica(leader()).load().counts().commands == before + 1);
  CHECK(news(0).back() == "expired key");
}

}  // namespace
}  // namespace cairn::server
