#include "server/tls/tls_stream.h"

#include <sys/socket.h>
#include <unistd.h>

#include "base/random.h"
#include "server/net/send_pieces.h"
#include "test/support/tls_files.h"

namespace cairn::server {
namespace {

using Catch::Contains;
using State = TlsStream::State;

const TlsRules kOfNodes{.asks = config::TlsAuth::kRequired, .node_names = {"cairn-node"}};

// As of the middle of its time, so that a test can hold a certificate that has ended.
std::shared_ptr<const TlsContext> context_of(const TlsFileSet& files, const TlsRules& rules = {}) {
  const CertificateFacts facts =
      describe_pem_certificates(files.cert.path.empty() ? files.ca : files.cert).value().front();
  return TlsContext::make(files, rules, (facts.begins + facts.ends) / 2).value();
}

struct StreamPair {
  StreamPair(std::shared_ptr<const TlsContext> of_server, std::shared_ptr<const TlsContext> of_client,
             std::vector<std::string> names = {}, size_t at_once = 1U << 20)
      : server(TlsStream::accept(std::move(of_server))),
        client(TlsStream::connect(std::move(of_client), std::move(names))) {
    client->continue_tls_handshake();
    while (!client->output().empty() || !server->output().empty()) {
      pass(*client, *server, at_once);
      pass(*server, *client, at_once);
    }
  }

  static std::string drain(TlsStream& stream, size_t room = 4096) {
    std::string text, space(room, '\0');
    while (stream.has_buffered_input()) text.append(space, 0, stream.read_plaintext(space));
    return text;
  }

  static std::string pass(TlsStream& from, TlsStream& to, size_t at_most = 1U << 20, size_t room = 4096) {
    const std::string_view bytes = from.output().substr(0, at_most);
    to.feed(bytes);
    from.consume_sent_output(bytes.size());
    to.continue_tls_handshake();
    return drain(to, room);
  }

  std::unique_ptr<TlsStream> server, client;
};

}  // namespace

TEST_CASE("a handshake goes through byte by byte, and records may be cut at every byte") {
  const test::TestAuthority authority;
  const auto context = context_of(authority.node(), kOfNodes);
  StreamPair pair(context, context, {}, 1);
  REQUIRE((pair.server->state() == State::kOpen && pair.client->state() == State::kOpen));
  CHECK(pair.server->common_name() == "cairn-node");
  CHECK(pair.server->export_keying_material() == pair.client->export_keying_material());
  CHECK(pair.server->export_keying_material() != StreamPair(context, context).server->export_keying_material());

  const std::string first = "*1\r\n$4\r\nPING\r\n", second(100, 'x');
  for (size_t cut = 0, size = 1; cut <= size; ++cut) {
    pair.client->encrypt_to_output(first);
    pair.client->encrypt_to_output(second);
    size = pair.client->output().size();
    std::string got = StreamPair::pass(*pair.client, *pair.server, cut, 1 + cut % 7);
    CHECK((got.empty() || got == first || cut == size));
    if (cut % 2 == 0) pair.server->free_empty_buffers();
    got += StreamPair::pass(*pair.client, *pair.server);
    REQUIRE(got == first + second);
  }
  pair.client->queue_close_notify();
  StreamPair::pass(*pair.client, *pair.server);
  CHECK(pair.server->state() == State::kEnded);
  pair.server->encrypt_to_output("the last reply");
  CHECK(StreamPair::pass(*pair.server, *pair.client) == "the last reply");
}

TEST_CASE("no byte of a record can be changed") {
  const test::TestAuthority authority;
  const auto context = context_of(authority.node(), kOfNodes);
  for (size_t at = 0, size = 1; at < size; ++at) {
    StreamPair pair(context, context);
    pair.client->encrypt_to_output("SET a 1");
    size = pair.client->output().size();
    pair.client->encrypt_to_output(std::string(1000, 'x'));  // A greater length waits for more.
    std::string record(pair.client->output());
    record[at] = static_cast<char>(record[at] ^ 1);
    pair.server->feed(record);
    CHECK(StreamPair::drain(*pair.server).empty());
    CHECK(pair.server->state() == State::kFailed);
  }
}

TEST_CASE("a bad certificate of the other side is refused with its reason") {
  const test::TestAuthority authority, other;
  const auto good = context_of(authority.node(), kOfNodes);
  TlsFileSet foreign = other.node();
  foreign.ca = authority.bundle;
  const std::pair<TlsFileSet, const char*> cases[] = {
      {authority.node(-9, -2), "(CN=cairn-node) has expired on"},
      {authority.node(2, 9), "is not valid before"},
      {foreign, "is from an unknown CA, CN=Cairn CA"},
      {authority.files({"cairn-node", {}, authority.days(-1, 1)}),
       "is not that of a node: it lacks the name cairn-node"},
      {authority.files({std::string("admin\0.example", 14), {"cairn-node"}, authority.days(-1, 1)}), "has a zero byte"},
      {{{}, {}, authority.bundle}, "it has shown no certificate"}};
  for (const auto& [files, reason] : cases) {
    const StreamPair pair(good, context_of(files), {"db1"});
    CHECK_THAT(pair.server->failure(), Contains(reason));
    CHECK((pair.server->fault() == TlsFault::kExpired) == std::string_view(reason).contains("expired"));
    CHECK((pair.server->state() == State::kFailed && pair.client->state() == State::kFailed));
  }
  const auto anonymous = context_of({{}, {}, authority.bundle});
  const auto server = context_of(authority.node());
  CHECK(StreamPair(server, anonymous, {"10.0.0.1"}).client->state() == State::kOpen);
  CHECK_THAT(StreamPair(server, anonymous, {"db2"}).client->failure(),
             Contains("not made for db2; it names cairn-node, db1, 10.0.0.1"));
  CHECK(StreamPair(server, anonymous).client->state() == State::kFailed);
  const auto of_client = context_of(authority.files({"ada", {}, authority.days(-1, 1)}));
  CHECK_THAT(StreamPair(of_client, good).client->failure(), Contains("is made for the other side"));
}

TEST_CASE("a client certificate's name is used only if it was requested and verified") {
  const test::TestAuthority authority;
  const auto ada = context_of(authority.files({"ada", {}, authority.days(-1, 1)}));
  const auto optional = context_of(authority.node(), {.asks = config::TlsAuth::kOptional});
  CHECK(StreamPair(optional, ada, {"db1"}).server->common_name() == "ada");
  CHECK(StreamPair(context_of(authority.node()), ada, {"db1"}).server->common_name().empty());
  const StreamPair without(optional, context_of({{}, {}, authority.bundle}), {"db1"});
  CHECK((without.server->state() == State::kOpen && without.server->common_name().empty()));
}

TEST_CASE("output of any shape crosses a socket with a small buffer intact") {
  const test::TestAuthority authority;
  const auto context = context_of(authority.node(), kOfNodes);
  StreamPair pair(context, context);
  std::array<int, 2> fds{};
  REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM, 0, fds.data()) == 0);
  const int narrow = 4096;
  ::setsockopt(fds[0], SOL_SOCKET, SO_SNDBUF, &narrow, sizeof narrow);
  SeededRandom random(7);
  OutputBuffer output;
  std::string wanted, got;
  uint64_t sent = 0;
  for (int step = 0; step < 300 || got.size() < wanted.size(); ++step) {
    if (step < 300) {
      std::string piece(1 + random.next() % (step % 5 == 0 ? 70'000 : 3000), static_cast<char>('a' + step % 26));
      wanted += piece;
      step % 3 == 0 ? void(output.tail() += piece) : output.append(std::move(piece));
    }
    REQUIRE(send_pieces(fds[0], pair.server.get(), output, sent) != Sent::kFailed);
    REQUIRE((pair.server->output().empty() || !output.empty()));
    std::string space(1 + random.next() % 20'000, '\0');
    for (Received part{0, Received::Next::kMore}; part.next == Received::Next::kMore;) {
      part = receive_and_decrypt(fds[1], *pair.client, space, false);
      got.append(space, 0, part.bytes);
    }
    REQUIRE_FALSE(pair.client->has_buffered_input());
  }
  CHECK((got == wanted && sent == wanted.size()));
  ::close(fds[0]);
  std::array<char, 16> space{};
  CHECK(receive_and_decrypt(fds[1], *pair.client, space, true).next == Received::Next::kEnd);
  ::close(fds[1]);
}

}  // namespace cairn::server
