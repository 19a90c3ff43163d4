// EXEC notices every change of a watched key, wherever its WATCH falls in a key move.
#include <catch2/catch.hpp>

#include "server/cluster/state/key_move.h"
#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

struct WatchingMovedKeys : test::QuietRange {
  WatchingMovedKeys() : QuietRange([](size_t /*node*/, NodeOptions& options) { options.balance = false; }) {
    REQUIRE(ask(writer, {"MSET", "moved:a", "1", "moved:b", "1", "stays", "1"}) == "+OK\r\n");
  }

  const KeyMoves& moves() const { return home.node->directory().key_moves(); }
  void begin_move(Request::Kind kind, const std::string& target, uint32_t ranges) {
    KeyspaceRecord wanted{.strategy = {}, .name = target, .ranges = ranges};
    wanted.rules = {{"moved:"}};
    order({.kind = kind, .serial = moves().last_serial + 1, .text = KeyMoveOrder{false, wanted.encode()}.encode()});
  }
  void await_end_of_move() {
    wait([&] { return !moves().running; }, "the end of the move", 120 * kSecond);
    h.run_for(kSecond);
  }
  void move_out() {
    begin_move(Request::Kind::kBeginKeyMove, "other", 2);
    wait([&] { return moves().switches == 1; }, "the switch");
    await_end_of_move();
  }
  void move_back() {
    begin_move(Request::Kind::kMovePrefixes, "default", 1);
    wait([&] { return moves().switches == 2; }, "the switch back");
    await_end_of_move();
  }
  std::string exec(Session& session) { return last_reply(session, {{"MULTI"}, {"SET", "result", "1"}, {"EXEC"}}); }

  test::HarnessNode& home = *find_leader(kSystemRange);
  test::HarnessNode& far = *nodes[&home == nodes[2] ? 1 : 2];
  Session& writer = client(home);
  Session& watcher = client(far);
};

TEST_CASE_METHOD(WatchingMovedKeys, "EXEC fails after a change of any watched key, whenever the keys have moved") {
  enum class When : uint8_t { kBefore, kInPause, kUnawareOfSwitch, kAfter };
  const When when = GENERATE(When::kBefore, When::kInPause, When::kUnawareOfSwitch, When::kAfter);
  const std::string changed = GENERATE("moved:a", "moved:b", "stays");
  const bool returns = GENERATE(false, true);
  CAPTURE(when, changed, returns);
  const Commands watch{{"WATCH", "moved:a", "moved:b", "stays"}};

  if (when == When::kBefore) send(watcher, watch);
  begin_move(Request::Kind::kBeginKeyMove, "other", 2);
  if (when == When::kInPause || when == When::kUnawareOfSwitch) {
    wait([&] { return moves().running && moves().running->stage == KeyMove::Stage::kCopying; }, "the copy");
    if (when == When::kUnawareOfSwitch) {
      cut_off(far);
      wait([&] { return moves().switches == 1; }, "the switch without one node", 120 * kSecond);
      h.cut.clear();
    } else {
      wait([&] { return far.node->data_plane().router().hub().keyspaces.holds_moving_keys; }, "the pause");
    }
    REQUIRE(far.node->directory().key_moves().switches == 0);
    send(watcher, watch);
  }
  wait([&] { return moves().switches == 1; }, "the switch");
  await_end_of_move();
  if (when == When::kAfter) send(watcher, watch);
  REQUIRE(replies(watcher, 1).front() == "+OK\r\n");

  REQUIRE(ask(writer, {"INCR", changed}) == ":2\r\n");
  if (returns) move_back();
  CHECK(exec(watcher) == "*-1\r\n");
  CHECK(ask(writer, {"EXISTS", "result"}) == ":0\r\n");

  // The application tries again, and succeeds.
  REQUIRE(last_reply(watcher, watch) == "+OK\r\n");
  CHECK(exec(watcher) == "*1\r\n+OK\r\n");
}

TEST_CASE_METHOD(WatchingMovedKeys, "EXEC fails if a watched key was created and deleted while its prefix was away") {
  REQUIRE(ask(watcher, {"WATCH", "moved:absent"}) == "+OK\r\n");
  move_out();
  REQUIRE(last_reply(writer, {{"SET", "moved:absent", "1"}, {"DEL", "moved:absent"}}) == ":1\r\n");
  move_back();
  CHECK(exec(watcher) == "*-1\r\n");
}

TEST_CASE_METHOD(WatchingMovedKeys, "UNWATCH forgets a watch that a key move has broken") {
  REQUIRE(ask(watcher, {"WATCH", "moved:a", "stays"}) == "+OK\r\n");
  move_out();
  REQUIRE(last_reply(watcher, {{"UNWATCH"}, {"WATCH", "moved:b"}}) == "+OK\r\n");
  CHECK(exec(watcher) == "*1\r\n+OK\r\n");
}

}  // namespace
}  // namespace cairn::server
