// The secret between nodes is changed node by node: those who know one of it talk to those who know two.
#include <boost/asio/write.hpp>
#include <catch2/catch.hpp>
#include <functional>

#include "server/commands/rows/level.h"
#include "server/net/peer_listener.h"
#include "server/net/peer_transport.h"
#include "server/node/migration/migration.h"
#include "test/unit/shell/reserved_port.h"

using namespace cairn;
using namespace cairn::server;

namespace {
struct SecretEvents final : TransportEvents {
  void on_frame(const PeerIdentity&, Channel, SharedBytes frame) override { frames.emplace_back(frame.view()); }
  void on_disconnected(NodeId, Channel, bool) override { ++losses; }
  void on_unsent(NodeId, Channel) override { ++unsent; }
  void on_call(std::string request, Transport::CallDone done) override { done("re: " + request); }
  std::vector<std::string> frames;
  int unsent = 0, losses = 0;
};

const std::string kCluster(16, 'c');

struct Peer {
  Peer(EventLoop& loop, NodeId id, PeerSecrets known)
      : secrets(std::move(known)), transport(loop, secrets, log()), listener(loop, secrets, accept(), log()) {
    const ReservedPort port(loop.context());
    address = port.address();
    REQUIRE(listener.listen(address).has_value());
    transport.set_events(&events);
    transport.set_identity(kCluster, {id, {1}});
    listener.set_identity(kCluster, {id, {1}});
  }
  void set_level(uint32_t level) {
    transport.set_level(level);
    listener.set_level(level);
  }
  std::function<void(LogLevel, std::string_view)> log() {
    return [this](LogLevel, std::string_view line) { lines.emplace_back(line); };
  }
  std::function<void(PeerSocket, const PeerHello&)> accept() {
    return [this](PeerSocket s, const PeerHello& hello) { transport.adopt(std::move(s), hello); };
  }
  std::vector<std::string> lines;
  SecretEvents events;
  PeerSecrets secrets;
  PeerTransport transport;
  PeerListener listener;
  std::string address;
};

struct PeerPair {
  PeerPair(PeerSecrets a, PeerSecrets b) : first(loop, {1}, std::move(a)), second(loop, {2}, std::move(b)) {
    first.transport.set_address({2}, second.address);
    second.transport.set_address({1}, first.address);
  }
  void run_until(const std::function<bool()>& done) {
    while (!done()) {
      first.transport.flush();
      second.transport.flush();
      loop.context().run_one();
    }
  }
  // A frame and a call, both ways; nothing is lost on the way.
  void talk(Channel channel) {
    int answers = 0;
    const auto answered = [&](const Result<std::string>& answer) {
      CHECK(answer == Result<std::string>("re: hello"));
      ++answers;
    };
    first.transport.send({2}, channel, "to the second");
    second.transport.send({1}, channel, "to the first");
    first.transport.call(second.address, "hello", answered);
    second.transport.call(first.address, "hello", answered);
    run_until([&] { return answers == 2 && !first.events.frames.empty() && !second.events.frames.empty(); });
    CHECK(first.events.frames == std::vector<std::string>{"to the first"});
    CHECK(second.events.frames == std::vector<std::string>{"to the second"});
    CHECK((first.events.unsent == 0 && second.events.unsent == 0));
  }
  RealClock clock;
  EventLoop loop{clock};
  Peer first, second;
};
}  // namespace

TEST_CASE("nodes talk in every step of a change of their secret") {
  const std::string a = "old", b = "new";
  SECTION("one accepts the new one, the other does not know it") { PeerPair({a, b}, a).talk(Channel::kData); }
  SECTION("one offers the new one, the other does not know it") { PeerPair({b, a}, a).talk(Channel::kData); }
  SECTION("one has only the new one, the other still offers the old one") { PeerPair(b, {a, b}).talk(Channel::kData); }
  SECTION("both offer another one") { PeerPair({a, b}, {b, a}).talk(Channel::kLink); }
}

TEST_CASE("a change of the secret holds for connections from then on") {
  PeerPair pair("old", "new");
  std::string refused;
  pair.first.transport.call(pair.second.address, "hello",
                            [&](const auto& answer) { refused = answer.error().message; });
  pair.run_until([&] { return !refused.empty(); });
  CHECK(refused.starts_with(pair.second.address + ": hung up: another peer.secret or version?"));
  CHECK(pair.second.lines ==
        std::vector<std::string>{"a peer connection from 127.0.0.1 was refused: another peer.secret"});
  pair.first.secrets.set("new", "");
  pair.talk(Channel::kData);
}

TEST_CASE("once a secret is required, a member replaces its connection without a loss, and a stranger is cut off") {
  const bool is_member = GENERATE(false, true);
  PeerPair pair({"", is_member ? "generated" : ""}, {"", "generated"});
  pair.first.secrets.generated().is_in_use = pair.second.secrets.generated().is_in_use = true;
  std::vector<std::string> sent;
  const auto send = [&] {
    pair.first.transport.send({2}, Channel::kData, sent.emplace_back(std::to_string(sent.size())));
  };
  const auto all_have_arrived = [&] { return pair.second.events.frames.size() == sent.size(); };
  send();
  pair.run_until(all_have_arrived);

  pair.second.secrets.set("generated", "");
  pair.second.transport.follow_secrets(kSecond);
  if (is_member) {
    pair.first.secrets.set("generated", "");
    pair.first.transport.follow_secrets(kSecond);
    pair.run_until([&] {
      send();
      return pair.first.transport.metrics().connects.get() == 2;
    });
  }
  send();
  pair.run_until(all_have_arrived);
  pair.second.transport.follow_secrets(kSecond + PeerTransport::kTimeToProveSecret);
  if (is_member) send();
  pair.run_until([&] { return (is_member && all_have_arrived()) || pair.second.events.losses != 0; });
  CHECK(pair.second.events.frames == sent);
  CHECK(pair.second.events.losses == (is_member ? 0 : 1));
}

TEST_CASE("nodes of this build talk whatever levels they have recorded", "[migration]") {
  PeerPair pair({"old", "new"}, {"new", "old"});
  pair.first.set_level(GENERATE(0U, kOldestLevel, kBuildLevel));
  pair.second.set_level(GENERATE(0U, kOldestLevel, kBuildLevel));
  pair.talk(Channel::kData);
}

TEST_CASE("a node tells a current build from a stranger, also while that still accepts the old hello", "[migration]") {
  const bool shares_secret = GENERATE(false, true);
  PeerPair pair("one", shares_secret ? "one" : "other");
  pair.second.set_level(GENERATE(kOldestLevel, kBuildLevel));
  std::optional<PeerBuild> seen;
  pair.first.transport.call_any_build(pair.second.address, "hello",
                                      [&](PeerBuild build, const Result<std::string>&) { seen = build; });
  pair.run_until([&] { return seen.has_value(); });
  CHECK(seen == (shares_secret ? PeerBuild::kCurrent : PeerBuild::kUnknown));
}

TEST_CASE("a hello is refused if the levels of the two nodes do not overlap", "[migration]") {
  const auto received = [](bool is_old, uint32_t level) {
    PeerHello hello = HelloAttempt{"secret", is_old}.begin_hello(level);
    hello.nonce = random_nonce();
    return PeerHello::decode(hello.encode("nonce", "secret"), "nonce", "secret").value();
  };
  CHECK(level_refusal(received(true, kOldestLevel), kOldestLevel).empty());
  CHECK(level_refusal(received(true, kOldestLevel), kBuildLevel).contains("stop the refused node"));
  CHECK(level_refusal(received(false, kOldestLevel), kBuildLevel).empty());
  CHECK(level_refusal(received(false, kBuildLevel + 1), kBuildLevel).contains("stop the refusing node"));
  CHECK(std::ranges::none_of(hello_attempts({"a", "b"}, kBuildLevel), &HelloAttempt::is_old));
}

TEST_CASE("a refusal is told once a minute for each address and reason") {
  Refusals refusals;
  const Instant begin = 5 * kSecond;
  CHECK(refusals.note("a", "secret", begin) == 1);
  for (int i = 0; i < 9; ++i) CHECK_FALSE(refusals.note("a", "secret", begin + 59 * kSecond));
  CHECK(refusals.note("a", "version", begin) == 1);
  CHECK(refusals.note("b", "secret", begin) == 1);
  CHECK(refusals.note("a", "secret", begin + 60 * kSecond) == 10);
  // However many addresses there are, memory and lines stay few.
  uint64_t lines = 0;
  for (size_t i = 0; i < 3 * Refusals::kKnownMax; ++i) {
    lines += refusals.note("host" + std::to_string(i), "secret", begin).has_value() ? 1 : 0;
  }
  CHECK(lines <= Refusals::kKnownMax);
}
