#include "server/net/peer_listener.h"

#include <fmt/format.h>

#include <boost/asio/read.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/write.hpp>

#include "base/codec.h"
#include "server/net/endpoints.h"
#include "server/net/tls/handshake_loop.h"
#include "server/tls/node_tls.h"

namespace cairn::server {

namespace asio = boost::asio;
using asio::ip::tcp;
using ErrorCodeT = boost::system::error_code;

struct PeerListener::Pending {
  explicit Pending(tcp::socket s, asio::io_context& context) : socket(std::move(s)), deadline(context) {}
  PeerSocket socket;
  std::string host = remote_host(socket.next());
  asio::steady_timer deadline;
  std::string nonce;
  std::string buffer;
};

PeerListener::PeerListener(EventLoop& loop, PeerSecrets secrets,
                           std::function<void(PeerSocket, const PeerHello&)> accept,
                           std::function<void(LogLevel, std::string_view)> log, const NodeTls* tls)
    : loop_(loop),
      secrets_(std::move(secrets)),
      tls_(tls),
      accept_(std::move(accept)),
      log_(std::move(log)),
      acceptor_(loop.context()) {}

PeerListener::~PeerListener() = default;

Result<void> PeerListener::listen(const std::string& address) {
  CAIRN_TRY_VOID(listen_on(acceptor_, address));
  accept_next();
  return {};
}

void PeerListener::set_identity(const std::string& cluster, PeerIdentity self) {
  cluster_ = cluster;
  self_ = self;
}

void PeerListener::close() {
  ErrorCodeT ignored;
  acceptor_.close(ignored);
}

void PeerListener::accept_next() {
  acceptor_.async_accept([this](const ErrorCodeT& error, tcp::socket socket) {
    if (error == asio::error::operation_aborted || !acceptor_.is_open()) return;
    if (error) {  // out of descriptors: not again at once
      loop_.run_after(100 * kMillisecond, [this] { accept_next(); });
      return;
    }
    const auto pending = std::make_shared<Pending>(std::move(socket), loop_.context());
    if (pending_ < kPendingMax) {
      greet(pending);
    } else {
      refused(*pending, "too many connections at a time that have not said who they are");
    }
    accept_next();
  });
}

void PeerListener::greet(const std::shared_ptr<Pending>& pending) {
  ErrorCodeT ignored;
  pending->socket.next().set_option(tcp::no_delay(true), ignored);
  ++pending_;
  pending->deadline.expires_after(std::chrono::nanoseconds(kHandshakeLimit));
  pending->deadline.async_wait([pending](const ErrorCodeT& error) {
    if (!error) close_socket(pending->socket);
  });
  offer_nonce(pending);
}

void PeerListener::end_greeting(Pending& pending) {
  --pending_;
  pending.deadline.cancel();
}

void PeerListener::offer_nonce(const std::shared_ptr<Pending>& pending) {
  pending->nonce = random_nonce();
  asio::async_write(pending->socket, asio::buffer(pending->nonce), [this, pending](const ErrorCodeT& error, size_t) {
    if (error) return end_greeting(*pending);
    pending->buffer.assign(4, '\0');
    asio::async_read(pending->socket, asio::buffer(pending->buffer), [this, pending](const ErrorCodeT& error, size_t) {
      if (error) return end_greeting(*pending);
      if (pending->socket.tls() == nullptr && begins_tls(pending->buffer)) return start_tls(pending);
      read_hello(pending);
    });
  });
}

void PeerListener::start_tls(const std::shared_ptr<Pending>& pending) {
  auto context = tls_ != nullptr ? tls_->context(TlsUse::kPeer) : nullptr;
  if (!context) {
    refused(*pending, "it speaks TLS, and peer.tls is off here");
    return end_greeting(*pending);
  }
  if (!worker_) worker_ = std::make_unique<HandshakeLoop>("cairn-peer-tls");
  auto stream = TlsStream::accept(std::move(context));
  stream->feed(pending->buffer);
  pending->socket.start_tls(std::move(stream), &worker_->loop(), [this, pending](const ErrorCodeT& error) {
    tls_->metrics().count(TlsUse::kPeer, !error);
    if (!error) return offer_nonce(pending);
    const std::string failure = pending->socket.failure();
    refused(*pending, failure.empty() ? "it has not finished the handshake of TLS" : failure);
    end_greeting(*pending);
  });
}

void PeerListener::read_hello(const std::shared_ptr<Pending>& pending) {
  const auto length = get_fixed<uint32_t>(pending->buffer.data());
  if (length > kHelloBytesMax) {
    refused(*pending, hello_fault({}));
    return end_greeting(*pending);
  }
  pending->buffer.assign(length, '\0');
  asio::async_read(pending->socket, asio::buffer(pending->buffer), [this, pending](const ErrorCodeT& error, size_t) {
    end_greeting(*pending);
    if (!error) check(pending);
  });
}

void PeerListener::refused(const Pending& pending, std::string_view reason) {
  if (const auto line = refusals_.line("a peer connection", pending.host, std::string(reason), RealClock().now()))
    log_(LogLevel::kWarn, *line);
}

void PeerListener::check(const std::shared_ptr<Pending>& pending) {
  std::optional<PeerHello> hello;
  std::string secret;  // the one that the other side has
  for (const std::string& known : secrets_.all()) {
    if (hello) break;
    hello = PeerHello::decode(pending->buffer, bound_nonce(pending->nonce, pending->socket), known);
    secret = known;
  }
  if (!hello) {
    // A founder that has lost its disk has lost the generated secret with it. It must still notice that its old cluster
    // looks for it, or it would serve an empty one. The worst that a false claim does is to stop a new cluster.
    const auto claim = secrets_.generated().is_in_use ? PeerHello::decode_unproven(pending->buffer) : std::nullopt;
    if (claim && claim->channel != kCallChannel && self_.node.value != 0 && claim->cluster != cluster_ &&
        on_other_cluster)
      on_other_cluster(*claim);
    return refused(*pending, hello_fault(pending->buffer));
  }
  hello->lacks_secret = secret.empty();
  PeerWelcome welcome;
  welcome.from = self_;
  welcome.is_old = hello->is_old;
  const bool is_call = hello->channel == kCallChannel;
  if (pending->socket.tls() == nullptr && tls_ != nullptr && tls_->settings().peer_step == config::PeerTls::kRequire) {
    welcome.reason = "it takes only TLS: peer.tls must be dial or require";
    refused(*pending, "it comes without TLS, and peer.tls is require here");
  } else if (!is_call && self_.node.value == 0) {
    welcome.reason = kNotYetMember;
  } else if (!is_call && hello->cluster != cluster_) {
    welcome.reason = "another cluster";
    refused(*pending, "it is of another cluster");
    if (on_other_cluster) on_other_cluster(*hello);
  } else if (std::string why = level_refusal(*hello, level_); !why.empty()) {
    refused(*pending, fmt::format("it is node {}, and {}", hello->from.node.value, why));
    welcome.reason = std::move(why);
  } else if (!is_call && hello->to != self_.node) {
    welcome.reason = fmt::format("this is node {}, not {}", self_.node.value, hello->to.value);
    refused(*pending, fmt::format("node {} looks for node {} here, but this is node {}", hello->from.node.value,
                                  hello->to.value, self_.node.value));
  } else {
    welcome.accepted = true;
  }
  pending->buffer = with_length(welcome.encode(bound_nonce(hello->nonce, pending->socket), secret));
  asio::async_write(pending->socket, asio::buffer(pending->buffer),
                    [this, pending, hello = *hello, accepted = welcome.accepted](const ErrorCodeT& error, size_t) {
                      if (!error && accepted) accept_(std::move(pending->socket), hello);
                    });
}

}  // namespace cairn::server
