#include "server/net/peer_listener.h"

#include <fmt/format.h>

#include <boost/asio/read.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/write.hpp>

#include "base/codec.h"
#include "server/net/endpoints.h"

namespace cairn::server {

namespace asio = boost::asio;
using asio::ip::tcp;
using ErrorCodeT = boost::system::error_code;

struct PeerListener::Pending {
  explicit Pending(tcp::socket s, asio::io_context& context) : socket(std::move(s)), deadline(context) {
    ErrorCodeT error;
    const tcp::endpoint from = socket.remote_endpoint(error);
    if (!error) host = from.address().to_string();
  }
  tcp::socket socket;
  std::string host = "an unknown address";
  asio::steady_timer deadline;
  std::string nonce;
  std::string buffer;
};

PeerListener::PeerListener(EventLoop& loop, PeerSecrets secrets,
                           std::function<void(tcp::socket, const PeerHello&)> accept,
                           std::function<void(LogLevel, std::string_view)> log)
    : loop_(loop),
      secrets_(std::move(secrets)),
      accept_(std::move(accept)),
      log_(std::move(log)),
      acceptor_(loop.context()) {}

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
  pending->socket.set_option(tcp::no_delay(true), ignored);
  ++pending_;
  pending->deadline.expires_after(std::chrono::nanoseconds(kHandshakeLimit));
  pending->deadline.async_wait([pending](const ErrorCodeT& error) {
    ErrorCodeT ignored;
    if (!error) pending->socket.close(ignored);
  });
  pending->nonce = random_nonce();
  asio::async_write(pending->socket, asio::buffer(pending->nonce), [this, pending](const ErrorCodeT& error, size_t) {
    const auto give_up = [this, pending] {
      --pending_;
      pending->deadline.cancel();
    };
    if (error) return give_up();
    pending->buffer.assign(4, '\0');
    asio::async_read(pending->socket, asio::buffer(pending->buffer),
                     [this, pending, give_up](const ErrorCodeT& error, size_t) {
                       const uint32_t length = error ? 0 : get_fixed<uint32_t>(pending->buffer.data());
                       if (!error && length > kHelloBytesMax) refused(*pending, hello_fault({}));
                       if (error || length > kHelloBytesMax) return give_up();
                       pending->buffer.assign(length, '\0');
                       asio::async_read(pending->socket, asio::buffer(pending->buffer),
                                        [this, pending, give_up](const ErrorCodeT& error, size_t) {
                                          give_up();
                                          if (!error) check(pending);
                                        });
                     });
  });
}

void PeerListener::refused(const Pending& pending, std::string_view reason) {
  const auto times = refusals_.note(pending.host, std::string(reason), RealClock().now());
  if (!times) return;
  const std::string more = *times > 1 ? fmt::format(" ({} times since the last such line)", *times) : "";
  log_(LogLevel::kWarn, fmt::format("a peer connection from {} was refused: {}{}", pending.host, reason, more));
}

void PeerListener::check(const std::shared_ptr<Pending>& pending) {
  std::optional<PeerHello> hello;
  std::string secret;  // the one that the other side has
  for (const std::string& known : secrets_.all()) {
    if (hello) break;
    hello = PeerHello::decode(pending->buffer, pending->nonce, known);
    secret = known;
  }
  if (!hello) return refused(*pending, hello_fault(pending->buffer));
  PeerWelcome welcome;
  welcome.from = self_;
  if (hello->channel == kCallChannel) {
    welcome.accepted = true;
  } else if (self_.node.value == 0) {
    welcome.reason = kNotYetMember;
  } else if (hello->cluster != cluster_) {
    welcome.reason = "another cluster";
    refused(*pending, "it is of another cluster");
    if (on_other_cluster) on_other_cluster(*hello);
  } else if (hello->to != self_.node) {
    welcome.reason = fmt::format("this is node {}, not {}", self_.node.value, hello->to.value);
    refused(*pending, fmt::format("node {} looks for node {} here, but this is node {}", hello->from.node.value,
                                  hello->to.value, self_.node.value));
  } else {
    welcome.accepted = true;
  }
  pending->buffer = with_length(welcome.encode(hello->nonce, secret));
  asio::async_write(pending->socket, asio::buffer(pending->buffer),
                    [this, pending, hello = *hello, accepted = welcome.accepted](const ErrorCodeT& error, size_t) {
                      if (!error && accepted) accept_(std::move(pending->socket), hello);
                    });
}

}  // namespace cairn::server
