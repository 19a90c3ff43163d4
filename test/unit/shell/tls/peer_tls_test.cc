#include <netinet/tcp.h>
#include <sys/socket.h>

#include "server/cluster/state/directory.h"
#include "server/cluster/wire/health_report.h"
#include "server/cluster/wire/peer_frames.h"
#include "server/net/peer_listener.h"
#include "server/net/peer_transport.h"
#include "test/support/tls_files.h"
#include "test/unit/shell/reserved_port.h"

namespace cairn::server {
namespace {

using config::PeerTls;

// The kernel ends a connection whose receiver takes nothing for a second, as in a stall of the machine. This lifts that
// limit from the sockets of the process, so that only the transport can lose a frame.
void lift_silence_limits() {
  constexpr int kDescriptorsMax = 128;
  const unsigned none = 0;
  for (int fd = 0; fd < kDescriptorsMax; ++fd) ::setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &none, sizeof none);
}

struct TlsPeer : TransportEvents {
  TlsPeer(EventLoop& loop, NodeId id, const TlsFileSet& files)
      : folder(files),
        transport(loop, "secret", log(), &tls),
        listener(
            loop, "secret",
            [this](PeerSocket socket, const PeerHello& hello) { transport.adopt(std::move(socket), hello); }, log(),
            &tls) {
    const ReservedPort port(loop.context());
    address = port.address();
    REQUIRE(listener.listen(address));
    transport.set_events(this);
    transport.set_identity(std::string(16, 'c'), {id, {1}});
    listener.set_identity(std::string(16, 'c'), {id, {1}});
  }
  std::function<void(LogLevel, std::string_view)> log() {
    return [this](LogLevel, std::string_view line) { lines += line; };
  }
  void step(PeerTls to) {
    REQUIRE(tls.configure(folder.settings(to), false));
    transport.follow_tls();
  }
  void on_frame(const PeerIdentity&, Channel, SharedBytes frame) override {
    frames.emplace_back(frame.view().substr(0, frame.view().find(' ')));
  }
  void on_disconnected(NodeId, Channel, bool) override { ++losses; }
  void on_call(std::string request, Transport::CallDone done) override { done("re: " + request); }

  RealClock clock;
  test::TestCertsFolder folder;
  NodeTls tls{clock};
  std::string lines, address;
  std::vector<std::string> frames;
  int losses = 0;
  PeerTransport transport;
  PeerListener listener;
};

struct TlsPeers {
  explicit TlsPeers(bool one_authority = true) : there(loop, {2}, (one_authority ? authority : other).node()) {
    here.transport.set_address({2}, there.address);
  }
  void run_until(const std::function<bool()>& done) {
    const auto busy = boost::asio::make_work_guard(loop.context());
    while (!done()) {
      lift_silence_limits();
      here.transport.flush();
      loop.context().run_one();
    }
  }
  void send(size_t padding = 0) {
    here.transport.send({2}, Channel::kData, std::to_string(sent++) + std::string(padding, ' '));
  }
  std::string call() {
    std::string answer;
    here.transport.call(there.address, "who",
                        [&](Result<std::string> got) { answer = got ? *got : got.error().message; });
    run_until([&] { return !answer.empty(); });
    return answer;
  }

  const test::TestAuthority authority, other;
  RealClock clock;
  EventLoop loop{clock};
  TlsPeer here{loop, {1}, authority.node()}, there;
  size_t sent = 0;
};

}  // namespace

TEST_CASE("a plain connection is replaced without a frame being lost or overtaken") {
  for (const size_t padding : {0, 200'000}) {  // With these the old connection is full when the new one stands.
    TlsPeers peers;
    peers.there.step(PeerTls::kAccept);
    peers.send();
    peers.run_until([&] { return !peers.there.frames.empty(); });
    peers.here.step(PeerTls::kDial);
    peers.run_until([&] {
      while (peers.sent < peers.there.frames.size() + 60) peers.send(padding);
      return peers.there.transport.metrics().plain_accepted.get() == 0;
    });
    peers.there.step(PeerTls::kRequire);
    peers.send(padding);
    peers.run_until(
        [&] { return peers.there.frames.size() == peers.sent || peers.here.losses + peers.there.losses > 0; });
    CHECK(peers.here.losses + peers.there.losses == 0);
    for (size_t i = 0; i < peers.there.frames.size(); ++i) REQUIRE(peers.there.frames[i] == std::to_string(i));
    CHECK(peers.call() == "re: who");
  }
}

TEST_CASE("a plain peer connection stays open while its TLS replacement is refused, but no new one is opened") {
  TlsPeers peers(false);
  peers.there.step(PeerTls::kAccept);
  peers.send();
  peers.run_until([&] { return !peers.there.frames.empty(); });
  peers.here.step(PeerTls::kDial);
  peers.run_until([&] { return peers.there.lines.contains("does not know the CA"); });
  peers.send();
  peers.run_until([&] { return peers.there.frames.size() == 2; });
  CHECK(peers.here.losses + peers.there.losses == 0);
  peers.here.transport.send({2}, Channel::kLink, "never");
  peers.run_until([&] {
    return peers.here.lines.contains("is not reached with TLS: its certificate (CN=cairn-node) is from an unknown CA");
  });
  CHECK(peers.call().contains("unknown CA"));
  CHECK(peers.there.frames.size() == 2);
}

TEST_CASE("nodes whose peer.tls settings are two steps apart report the mismatch") {
  TlsPeers peers;
  peers.here.step(PeerTls::kDial);
  CHECK(peers.call().contains("its peer.tls may be off"));
  CHECK(peers.there.lines.contains("it speaks TLS, and peer.tls is off here"));
  peers.here.step(PeerTls::kAccept);
  peers.there.step(PeerTls::kRequire);
  CHECK(peers.call().contains("it takes only TLS"));
  CHECK(peers.there.lines.contains("it comes without TLS"));
}

TEST_CASE("the TLS port and the peer.tls step travel in records and frames") {
  NodeRecord record{{1}, std::string(16, 'u'), {"a:1", "a:2", "a:3"}};
  JoinFrame join{record.uuid, "", record.addresses, kBuildLevel};
  const std::string old_row = record.encode(), old_join = join.encode();
  record.addresses.tls = join.addresses.tls = "a:4";
  CHECK((record.encode().starts_with(old_row) && join.encode().starts_with(old_join)));
  for (const std::optional<std::string>& port : {std::optional<std::string>(), {""}, {"a:5"}}) {
    join.cluster_address = port;
    record.cluster_address = port.value_or("");
    const JoinFrame frame = JoinFrame::decode(join.encode()).value();
    const NodeRecord row = NodeRecord::decode(record.encode()).value();
    CHECK((frame.addresses == join.addresses && frame.cluster_address == port));
    CHECK((row.addresses == record.addresses && row.cluster_address == record.cluster_address));
  }

  HealthReport report;
  const size_t size = report.encode().size();
  report.disk = DiskPace::kSlow;
  report.tls = {PeerTls::kRequire, true};
  CHECK((HealthReport::decode(report.encode()) == report && report.encode().size() == size));
}

}  // namespace cairn::server
