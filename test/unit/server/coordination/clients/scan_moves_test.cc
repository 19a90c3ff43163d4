// SCAN returns every key although slots move to other nodes, or its keyspace is converted.
#include <catch2/catch.hpp>
#include <set>

#include "server/call/outcome.h"
#include "server/cluster/state/key_move.h"
#include "server/session/shared/scan_share.h"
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
  create_keyspace({.strategy = {}, .number = 20, .sharding = from});
  Session& session = client(leader());
  REQUIRE(last_reply(session, {{"SELECT", "20"}}) == "+OK\r\n");
  fill(session, prefix);
  std::string cursor = "0";
  for (int pages = 0; pages < 6; ++pages) cursor = page(session, {"SCAN"}, cursor);
  REQUIRE(cursor != "0");

  KeyMoveOrder conversion{.converts = true};
  conversion.keyspace = KeyspaceRecord{.strategy = {}, .name = "other", .sharding = to, .ranges = 1}.encode();
  order({.kind = Request::Kind::kBeginKeyMove, .serial = 1, .text = conversion.encode()});
  wait([&] { return !first_running().directory().key_moves().ended.empty(); }, "the conversion");
  REQUIRE(first_running().directory().key_moves().ended.front().outcome == KeyMove::Outcome::kDone);
  const Words script{"EVAL", "return redis.call('SCAN', unpack(ARGV))", "0"};
  const auto before = seen;
  for (test::HarnessNode* node : nodes) {
    Session& resumed = client(*node);
    REQUIRE(last_reply(resumed, {{"SELECT", "20"}}) == "+OK\r\n");
    seen = before;
    scan_to_end(resumed, in_script ? script : Words{"SCAN"}, cursor);
    CHECK(unseen() == 0);
  }
}

// ---- slots that move ----

struct ScanningMasters : Scanning {
  ScanningMasters() { fill(*nodes[0]->session, "key"); }
  Session& master(size_t node) { return client(*nodes[node], "10.0.0.9:50000", true); }
  void gather_slots_on(test::HarnessNode& node) {
    const NodeId id = node.node->identity().node;
    const Directory& directory = node.node->directory();
    for (const sharding::SlotOwner& entry : std::vector(directory.slot_map().owners)) {
      if (entry.owner != id) order({.kind = Request::Kind::kTransfer, .range = entry.range, .node = id});
    }
    const auto is_here = [id](const sharding::SlotOwner& entry) { return entry.owner == id; };
    wait([&] { return std::ranges::all_of(directory.slot_map().owners, is_here); }, "the slots to move");
    h.run_for(kSecond);
  }
};

TEST_CASE_METHOD(ScanningMasters, "a cluster client's SCAN sees the slots that move to a node which it has scanned") {
  scan_to_end(master(0));
  REQUIRE(unseen() > 0);
  gather_slots_on(*nodes[0]);
  if (GENERATE(false, true)) {
    restart(*nodes[1]);
    wait_until_ready();
    h.run_for(2 * kSecond);
  }
  scan_to_end(master(1));
  const auto before = seen;
  scan_to_end(master(2));
  CHECK(unseen() == 0);
  for (const std::string& key : keys) {
    if (!before.contains(key)) CHECK(ask(master(2), {"EXISTS", key}) == ":1\r\n");
  }
  h.run_for(15 * kSecond);
  CHECK_THAT(ask(master(2), {"EXISTS", "key1"}), Catch::StartsWith("-MOVED"));
}

TEST_CASE_METHOD(ScanningMasters, "a cluster client gets each key once if slots have moved only before any SCAN") {
  gather_slots_on(*nodes[0]);
  for (size_t node = 0; node < nodes.size(); ++node) scan_to_end(master(node));
  CHECK(seen == keys);
}

TEST_CASE_METHOD(ScanningMasters, "a cluster client whose map lacks a new master gets that one's keys too") {
  gather_slots_on(*nodes[0]);
  REQUIRE_THAT(ask(master(2), {"CLUSTER", "SLOTS"}), Catch::StartsWith("*"));
  for (const size_t node : GENERATE(std::vector<size_t>{}, std::vector<size_t>{2}, std::vector<size_t>{1, 2})) {
    h.run_for(kSecond);
    restart(*nodes[node]);
    wait_until_ready();
    h.run_for(2 * kSecond);
  }
  gather_slots_on(*nodes[1]);
  scan_to_end(master(0));
  CHECK(unseen() == 0);
}

TEST_CASE("a node that has restarted learns that clients have the slot map, although that has not changed") {
  const NodeId self{1}, other{2};
  const auto map = [](uint64_t version, NodeId owner) { return sharding::SlotMap{version, {{0, 16383, {1}, owner}}}; };
  ScanShare restarted, peer;
  restarted.follow(map(1, self), self, 0);
  peer.follow(map(1, self), other, 0);
  peer.note_map_sent();
  (void)peer.take_due_notices(0);
  for (const Notice& notice : peer.take_due_notices(kSecond)) restarted.hear(notice, kSecond);
  restarted.follow(map(2, other), self, kSecond);
  CHECK(restarted.slots_for_page(2 * kSecond) == ScanShare::Slots{{0, 16383}});
}

TEST_CASE("a node that has restarted covers all slots until a peer has had the time to tell it of scans") {
  const NodeId self{1}, other{2};
  ScanShare share;
  share.follow({5, {{0, 99, {1}, self}, {100, 16383, {2}, other}}}, self, 0);
  share.note_peer_after_restart(60 * kSecond);
  CHECK(share.slots_for_page(61 * kSecond) == ScanShare::Slots{{0, 16383}});
  share.note_peer_after_restart(62 * kSecond);
  CHECK(share.slots_for_page(62 * kSecond) == ScanShare::Slots{{0, 99}});
}

TEST_CASE("a node covers its former slots for an hour after a page, and all slots while its map is behind") {
  const NodeId self{1}, other{2};
  const auto map = [&](uint64_t version, NodeId owner_of_second) {
    return sharding::SlotMap{version, {{0, 99, {1}, self}, {100, 199, {2}, owner_of_second}, {200, 16383, {3}, other}}};
  };
  ScanShare share, peer;
  for (ScanShare* one : {&share, &peer}) one->follow(map(1, self), one == &share ? self : other, 0);
  const auto serve_page_on_peer = [&](Instant now) {
    (void)peer.slots_for_page(now);
    for (const Notice& notice : peer.take_due_notices(now)) share.hear(notice, now);
  };
  serve_page_on_peer(kSecond);
  share.follow(map(2, other), self, kSecond);
  CHECK(share.advertised() == ScanShare::Slots{{0, 99}});
  CHECK(share.slots_for_page(ScanShare::kIterationMax) == ScanShare::Slots{{0, 199}});
  const Instant later = ScanShare::kIterationMax + 3 * kSecond;
  CHECK(share.slots_for_page(later) == ScanShare::Slots{{0, 99}});
  peer.follow(map(3, self), other, later);
  serve_page_on_peer(later);
  CHECK(share.slots_for_page(later) == ScanShare::Slots{{0, 16383}});
}

}  // namespace
}  // namespace cairn::server
