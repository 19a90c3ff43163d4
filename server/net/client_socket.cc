#include "server/net/client_socket.h"

#include <fmt/format.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>

#include "server/net/send_pieces.h"
#include "server/resp/error_texts.h"
#include "server/resp/messages.h"
#include "server/tls/tls_stream.h"

namespace cairn::server {

using boost::asio::ip::tcp;
using ErrorCodeT = boost::system::error_code;

namespace {

const std::string kFull = error_reply(kTooManyClients);

void set_keepalive(int socket, Duration idle_time) {
  if (idle_time == 0) return;
  // As in Redis, three keepalive probes are spread over one more idle period.
  const int on = 1, idle = std::max<int>(1, static_cast<int>(idle_time / kSecond)), interval = std::max(1, idle / 3),
            probes = 3;
  ::setsockopt(socket, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
  ::setsockopt(socket, IPPROTO_TCP, TCP_KEEPIDLE, &idle, sizeof idle);
  ::setsockopt(socket, IPPROTO_TCP, TCP_KEEPINTVL, &interval, sizeof interval);
  ::setsockopt(socket, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
}

std::string endpoint_text(const tcp::endpoint& endpoint) {
  return endpoint.address().is_v6() ? fmt::format("[{}]:{}", endpoint.address().to_string(), endpoint.port())
                                    : fmt::format("{}:{}", endpoint.address().to_string(), endpoint.port());
}

}  // namespace

int prepare_client(tcp::socket socket, Duration keepalive, SessionOptions& session) {
  ErrorCodeT error;
  socket.set_option(tcp::no_delay(true), error);
  socket.non_blocking(true, error);
  set_keepalive(socket.native_handle(), keepalive);
  const tcp::endpoint remote = socket.remote_endpoint(error);
  session.peer_address = error ? "?:0" : endpoint_text(remote);
  // The listener's own address may be a wildcard.
  if (const tcp::endpoint local = socket.local_endpoint(error); !error) session.local_address = endpoint_text(local);
  session.fd = socket.release(error);
  return error ? -1 : session.fd;
}

void refuse_client(tcp::socket socket) {
  (void)::send(socket.native_handle(), kFull.data(), kFull.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
}

void refuse_client(int fd, TlsStream* tls) {
  if (tls == nullptr) {
    (void)::send(fd, kFull.data(), kFull.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
  } else {
    tls->encrypt_to_output(kFull);
    say_goodbye(fd, *tls);
  }
  ::close(fd);
}

Received receive_from_client(int fd, TlsStream* tls, std::span<char> space, bool hangup) {
  using Next = Received::Next;
  if (tls != nullptr) return receive_and_decrypt(fd, *tls, space, hangup);
  const ssize_t got = ::recv(fd, space.data(), space.size(), MSG_DONTWAIT);
  if (got == 0) return {0, Next::kEnd};
  if (got < 0) return {0, errno == EINTR ? Next::kMore : errno == EAGAIN ? Next::kNothing : Next::kFailed};
  // A short read means that the socket is drained, and epoll will report new data.
  const auto bytes = static_cast<size_t>(got);
  return {bytes, bytes < space.size() && !hangup ? Next::kNothing : Next::kMore};
}

DirectSocket::DirectSocket(int fd, std::unique_ptr<TlsStream> tls) : fd_(fd), tls_(std::move(tls)) {}

DirectSocket::~DirectSocket() {
  if (tls_) say_goodbye(fd_, *tls_);
  ::shutdown(fd_, SHUT_RDWR);
  ::close(fd_);
}

Received DirectSocket::receive(std::span<char> space, bool hangup) {
  return receive_from_client(fd_, tls_.get(), space, hangup);
}

SendResult DirectSocket::send_now(OutputBuffer& output) {
  SendResult result;
  result.sent = send_pieces(fd_, tls_.get(), output, result.bytes);
  result.complete = output.empty();
  return result;
}

void DirectSocket::end_output() {
  if (tls_) say_goodbye(fd_, *tls_);
  tls_.reset();
  ::shutdown(fd_, SHUT_WR);
}

void DirectSocket::trim() {
  if (tls_) tls_->free_empty_buffers();
}

}  // namespace cairn::server
