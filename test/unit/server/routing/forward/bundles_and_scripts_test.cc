// Forwarded commands share frames, and scripts travel without their texts.
#include <catch2/catch.hpp>

#include "server/routing/forward/script_texts.h"
#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

struct ForwardingFollower : test::QuietRange {
  ForwardingFollower()
      : QuietRange([](size_t /*node*/, NodeOptions& options) {
          options.whole = true;
          options.balance = false;
        }) {
    REQUIRE(ask(session, {"SET", "n", "0"}) == "+OK\r\n");
    origin.node->data_plane().sender().set_observer([this](NodeId /*to*/, std::string_view frame) {
      bytes += frame.size();
      bundles += frame_kind(frame) == static_cast<uint8_t>(FrameKind::kCommandBundle) ? 1 : 0;
    });
  }
  static std::string padded(const std::string& code, size_t bytes = 30'000, char filling = 'x') {
    return code + " --" + std::string(bytes, filling);
  }
  static std::string integer(int value) { return ":" + std::to_string(value) + "\r\n"; }

  test::HarnessNode& origin = follower();
  Session& session = client(origin);
  const std::string counting = padded("return redis.call('INCR', KEYS[1])");
  size_t bytes = 0, bundles = 0;
};

TEST_CASE_METHOD(ForwardingFollower, "the forwarded commands of several connections share one frame") {
  Session& other = client(origin);
  send(session, {{"INCR", "n"}, {"INCR", "n"}});
  send(other, {{"INCR", "n"}, {"GET", "absent"}});
  CHECK(replies(session, 2) == Words{integer(1), integer(2)});
  CHECK(replies(other, 2) == Words{integer(3), "$-1\r\n"});
  CHECK(bundles == 1);
}

TEST_CASE_METHOD(ForwardingFollower, "commands whose connection fails before their bundle has left run once") {
  const NodeId peer = leader().node->identity().node;
  send(session, {{"INCR", "n"}, {"INCR", "n"}});
  TransportEvents& events = origin.node->data_plane();
  if (GENERATE(false, true)) {
    events.on_unsent(peer, Channel::kData);
  } else {
    events.on_disconnected(peer, Channel::kData, false);
  }
  CHECK(replies(session, 2) == Words{integer(1), integer(2)});
  CHECK(ask(session, {"GET", "n"}) == test::bulk("2"));
}

TEST_CASE_METHOD(ForwardingFollower, "a large reply that is dropped with a failed dial is asked for again at once") {
  const std::string value(2 * kLargeFrameBytes, 'v');
  REQUIRE(ask(session, {"SET", "large", value}) == "+OK\r\n");
  DataPlane& answering = leader().node->data_plane();
  size_t notices = 0;
  answering.sender().set_observer([&](NodeId /*to*/, std::string_view frame) {
    notices += frame_kind(frame) == static_cast<uint8_t>(FrameKind::kRelayLost) ? 1 : 0;
  });
  const auto fail_dial = [&] {
    static_cast<TransportEvents&>(answering).on_unsent(origin.node->identity().node, Channel::kLarge);
  };
  fail_dial();
  CHECK(notices == 0);  // Only probes have waited for the connection.

  h.only_heartbeats_to = origin.options.addresses.peer;
  send(session, {{"GET", "large"}});
  h.run_for(20 * kMillisecond);
  h.only_heartbeats_to.clear();
  REQUIRE(take(session).empty());
  fail_dial();
  fail_dial();
  CHECK(notices == 1);
  CHECK((replies(session, 1, kSecond) == Words{test::bulk(value)}));
  answering.sender().set_observer(nullptr);
}

TEST_CASE_METHOD(ForwardingFollower, "the text of a script travels once, alone, in EXEC or as a function") {
  const std::string library =
      padded("#!lua name=l\nredis.register_function('f', function(keys) return redis.call('INCR', keys[1]) end)");
  REQUIRE(ask(session, {"FUNCTION", "LOAD", library}) == test::bulk("l"));
  const Words script{"EVAL", counting, "1", "n"}, function{"FCALL", "f", "1", "n"};
  const Commands call =
      GENERATE_COPY(Commands{script}, Commands{function}, Commands{{"MULTI"}, {"GET", "n"}, script, {"EXEC"}},
                    Commands{{"MULTI"}, function, {"EVAL", counting, "1", "m"}, script, {"EXEC"}});
  REQUIRE_THAT(last_reply(session, call), !Catch::Contains("-"));
  bytes = 0;
  for (int i = 0; i < 9; ++i) REQUIRE_THAT(last_reply(session, call), !Catch::Contains("-"));
  CHECK(bytes < counting.size() / 4);
  CHECK(ask(session, {"GET", "n"}) == test::bulk(call.size() == 5 ? "20" : "10"));
}

TEST_CASE_METHOD(ForwardingFollower,
                 "a leader that has forgotten a script's text gets it again, and no command overtakes the script") {
  const Words script{"EVAL", counting, "1", "n"};
  REQUIRE(ask(session, script) == integer(1));
  for (int round = 0; round < 2; ++round) {
    leader().node->data_plane().range_router().peer_commands().drop_connection_state(origin.node->identity().node,
                                                                                     Channel::kData);
    send(session, {{"SET", "n", "10"}, script, {"INCRBY", "n", "100"}, script});
    CHECK(replies(session, 4) == Words{"+OK\r\n", integer(11), integer(111), integer(112)});
  }
}

TEST_CASE_METHOD(ForwardingFollower, "more script texts than a peer caches cause no refusal") {
  constexpr size_t kTextBytes = 200'000;
  const Counter& refused = origin.node->data_plane().range_router().forwarding().metrics().refused;
  const uint64_t before = refused.get();
  for (int call = 0; call < 30; ++call) {
    const auto filling = static_cast<char>('a' + call % (kPeerTextBytesMax / kTextBytes + 2));
    CHECK(ask(session, {"EVAL", padded("return " + std::to_string(int{filling}), kTextBytes, filling), "1", "n"}) ==
          integer(filling));
  }
  CHECK(refused.get() == before);
}

TEST_CASE("script texts are restored into a forwarded command only if its references are valid") {
  using Gap = ForwardWithoutTextsFrame::Gap;
  const std::string sha(40, 'a'), text(300, 't');
  ReceivedScriptTexts texts;
  texts.cache_script_text({2}, {true, sha, text});
  const auto words = std::to_array<std::string_view>({"name", "", "ab"});
  const auto filled = texts.restore_script_texts({2}, words, std::array{Gap{1, 0, sha}, Gap{2, 1, sha}});
  REQUIRE(filled);
  CHECK((filled->argv()[1] == text && filled->argv()[2] == "a" + text + "b"));
  for (const Gap& gap : {Gap{3, 0, sha}, Gap{2, 3, sha}, Gap{1, 0, "another"}})
    CHECK_FALSE(texts.restore_script_texts({2}, words, std::array{gap}));
  CHECK_FALSE(texts.restore_script_texts({3}, words, std::array{Gap{1, 0, sha}}));
  texts.drop_texts_of_peer({2});
  CHECK(texts.bytes() == 0);
}

}  // namespace
}  // namespace cairn::server
