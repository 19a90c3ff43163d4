// Frames to a node that is not there yet, or no more: they arrive, or somebody is told.
#include "server/net/peer_transport.h"
#include "server/net/peer_listener.h"

#include <catch2/catch.hpp>
#include <functional>

#include "test/unit/shell/reserved_port.h"

using namespace cairn;
using namespace cairn::server;

namespace {
struct Events final : TransportEvents {
  void on_frame(const PeerIdentity&, Channel, SharedBytes frame) override { frames.emplace_back(frame.view()); }
  void on_disconnected(NodeId, Channel, bool) override { ++disconnected; }
  void on_unsent(NodeId, Channel) override { ++unsent; }
  void on_call(std::string, Transport::CallDone done) override { done(std::string()); }
  std::vector<std::string> frames;
  int disconnected = 0, unsent = 0;
};

// Two nodes on one loop.
struct PeerTransportFixture {
  static constexpr NodeId kHere{1}, kThere{2};
  PeerTransportFixture() {
    here.set_events(&at_here);
    here.set_identity(cluster, {kHere, {1}});
    here.set_address(kThere, address);
    there.set_events(&at_there);
    there.set_identity(cluster, {kThere, {1}});
  }
  void run_until(const std::function<bool()>& done) {
    while (!done()) {
      here.flush();
      loop.context().run_one();
    }
  }
  const std::string cluster = std::string(16, 'c');
  RealClock clock;
  EventLoop loop{clock};
  Events at_here, at_there;
  PeerTransport here{loop, "secret", [](LogLevel, std::string_view) {}};
  PeerTransport there{loop, "secret", [](LogLevel, std::string_view) {}};
  PeerListener listener{loop, "secret",
                        [this](PeerSocket socket, const PeerHello& hello) { there.adopt(std::move(socket), hello); },
                        [](LogLevel, std::string_view) {}};
  ReservedPort port{loop.context()};
  std::string address = port.address();
};
}  // namespace

TEST_CASE("data frames for a node that nobody can reach are dropped, and that is told") {
  PeerTransportFixture f;
  f.here.send(PeerTransportFixture::kThere, Channel::kData, "lost");
  f.run_until([&] { return f.at_here.unsent > 0; });
  // Between two attempts nothing is lost without a word either.
  f.here.send(PeerTransportFixture::kThere, Channel::kData, "queued");
  const int told = f.at_here.unsent;
  CHECK(f.here.queued_bytes(PeerTransportFixture::kThere, Channel::kData) > 0);
  f.run_until([&] { return f.at_here.unsent > told; });
  CHECK(f.here.queued_bytes(PeerTransportFixture::kThere, Channel::kData) == 0);
}

TEST_CASE("data frames wait for the next attempt to connect") {
  PeerTransportFixture f;
  f.here.send(PeerTransportFixture::kThere, Channel::kData, "lost");
  f.run_until([&] { return f.at_here.unsent > 0; });
  REQUIRE(f.listener.listen(f.address).has_value());
  f.listener.set_identity(f.cluster, {PeerTransportFixture::kThere, {1}});
  f.here.send(PeerTransportFixture::kThere, Channel::kData, "arrives");
  f.run_until([&] { return !f.at_there.frames.empty(); });
  CHECK(f.at_there.frames == std::vector<std::string>{"arrives"});
}

TEST_CASE("a window of snapshot frames waits for the next attempt to connect") {
  PeerTransportFixture f;
  f.here.send(PeerTransportFixture::kThere, Channel::kBulk, "lost");
  f.run_until([&] { return f.at_here.unsent > 0; });
  REQUIRE(f.listener.listen(f.address).has_value());
  f.listener.set_identity(f.cluster, {PeerTransportFixture::kThere, {1}});
  const std::string chunk(256 << 10, 'x');
  for (int i = 0; i < 64; ++i) f.here.send(PeerTransportFixture::kThere, Channel::kBulk, chunk);
  REQUIRE(f.here.metrics().dropped.get() == 0);
  f.run_until([&] { return f.at_there.frames.size() == 64; });
  CHECK(f.at_here.unsent == 1);
}

TEST_CASE("more than may wait for a connection is dropped as a whole, and that is told once") {
  PeerTransportFixture f;
  const std::string large(1 << 20, 'x');
  const Channel channel = GENERATE(Channel::kData, Channel::kBulk);
  for (int i = 0; i < 40; ++i) f.here.send(PeerTransportFixture::kThere, channel, large);
  f.run_until([&] { return f.at_here.unsent > 0; });
  CHECK(f.here.queued_bytes(PeerTransportFixture::kThere, channel) == 0);
  CHECK(f.here.metrics().dropped.get() > 0);
}

TEST_CASE("a failed dial of a side channel leaves the working data connection alone") {
  PeerTransportFixture f;
  REQUIRE(f.listener.listen(f.address).has_value());
  f.listener.set_identity(f.cluster, {PeerTransportFixture::kThere, {1}});
  f.here.send(PeerTransportFixture::kThere, Channel::kData, "before");
  f.run_until([&] { return f.at_there.frames.size() == 1; });

  const ReservedPort refusing{f.loop.context()};
  f.there.set_address(PeerTransportFixture::kHere, refusing.address());
  f.there.send(PeerTransportFixture::kHere, GENERATE(Channel::kLarge, Channel::kBulk), "dropped");
  f.run_until([&] { return f.at_there.unsent >= 2; });
  REQUIRE(f.at_here.disconnected == 0);
  REQUIRE(f.at_there.disconnected == 0);
  f.here.send(PeerTransportFixture::kThere, Channel::kData, "after");
  f.run_until([&] { return f.at_there.frames.size() == 2; });
  CHECK(f.here.metrics().connects.get() == 1);
}

TEST_CASE("a peer's next connection reports the loss of one that ended without a packet") {
  PeerTransportFixture f;
  REQUIRE(f.listener.listen(f.address).has_value());
  f.listener.set_identity(f.cluster, {PeerTransportFixture::kThere, {1}});
  f.here.send(PeerTransportFixture::kThere, Channel::kData, "first");
  f.run_until([&] { return f.at_there.frames.size() == 1; });
  REQUIRE(f.at_there.disconnected == 0);
  f.here.set_identity(f.cluster, {});  // it dials no more, and its connection stays open

  SECTION("the receiver has noticed nothing") {}
  SECTION("the loss of a connection that the peer closed is reported only once") {
    f.here.close_all();
    f.run_until([&] { return f.at_there.disconnected == 1; });
  }

  PeerTransport again{f.loop, "secret", [](LogLevel, std::string_view) {}};
  again.set_identity(f.cluster, {PeerTransportFixture::kHere, {1}});
  again.set_address(PeerTransportFixture::kThere, f.address);
  again.send(PeerTransportFixture::kThere, Channel::kData, "second");
  f.run_until([&] { return f.at_there.frames.size() == 2; });
  CHECK(f.at_there.disconnected == 1);
}
